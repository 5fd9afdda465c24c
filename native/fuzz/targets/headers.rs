//! Any message has a header or none, and a time or none.

#![no_main]

use bytes::Bytes;
use garrison_core::decoders::{header, header_forms};
use garrison_core::ecs::time::find_in_json;
use garrison_core::memory::log_times::{CountedLog, find_excess_span};

libfuzzer_sys::fuzz_target!(|data: &[u8]| {
    let message = Bytes::copy_from_slice(data);
    assert!(header::split_header(&message).log.len() <= data.len());
    assert!(header_forms::parse_header(&message, true).is_none_or(|header| data.ends_with(&header.log)));
    let time = find_in_json(data, &[Bytes::from_static(b"time")], 1_800_000_000);
    assert_eq!(find_excess_span([CountedLog { sender: b"001", log: data, time }; 2].into_iter(), 1, 1.8e9), 0);
});
