//! Any text is JSON or an error, and both printed forms of a value are JSON again.

#![no_main]

use bytes::Bytes;
use garrison_core::json;

libfuzzer_sys::fuzz_target!(|data: &[u8]| {
    if let Ok(parsed) = json::parse(&Bytes::copy_from_slice(data)) {
        for printed in [parsed.value.format_compact(), parsed.value.format_indented()] {
            let length = printed.len();
            assert_eq!(json::parse(&printed.into()).map(|again| again.end).ok(), Some(length));
        }
    }
});
