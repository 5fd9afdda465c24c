//! Any bytes are a message or a refusal: as an envelope, and as the plaintext that the owner of a key can choose.

#![no_main]

use std::sync::LazyLock;

use garrison_core::envelope::{Opener, inflate_and_parse};

static OPENER: LazyLock<Opener> = LazyLock::new(|| Opener::new([b'k'; 32], [b'k'; 47]));

libfuzzer_sys::fuzz_target!(|data: &[u8]| {
    let _ = (OPENER.open(data), inflate_and_parse(data, true));
});
