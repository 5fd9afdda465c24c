//! Any message has a header or none, and a time or none.

#![no_main]

use bytes::Bytes;
use garrison_core::decoders::{header, header_forms};
use garrison_core::memory::log_times::find_excess_span;

libfuzzer_sys::fuzz_target!(|data: &[u8]| {
    let message = Bytes::copy_from_slice(data);
    assert!(header::split_header(&message).log.len() <= data.len());
    assert!(header_forms::parse_header(&message, true).is_none_or(|header| data.ends_with(&header.log)));
    assert_eq!(find_excess_span([(&b"001"[..], data); 2].into_iter(), 1, 1.8e9), 0);
});
