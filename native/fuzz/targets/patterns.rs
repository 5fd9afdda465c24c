//! The input is a pattern, a line break and a subject. No shortcut may rule out a subject that matches.

#![no_main]

use bytes::Bytes;
use garrison_core::patterns::literal::PreparedLog;
use garrison_core::patterns::work_limit::WorkLimit;
use garrison_core::patterns::{Language, Pattern, linear};
use garrison_core::text::partition;

libfuzzer_sys::fuzz_target!(|data: &[u8]| {
    let (source, subject) = partition(data, "\n");
    let log = PreparedLog::new(Bytes::copy_from_slice(subject));
    for language in [Language::Osmatch, Language::Osregex, Language::Pcre2] {
        let Ok(pattern) = Pattern::try_from((language, Bytes::copy_from_slice(source))) else { continue };
        let mut limit = WorkLimit::default();
        let is_match = pattern.search(log.as_subject(), true, &mut limit).is_some();
        assert!(!is_match || log.passes(&pattern.build_screen()));
        let is_comparable = pattern.is_pcre2() && !limit.is_cut_short && !subject.ends_with(b"\n");
        if let Some(linear) = is_comparable.then(|| linear::compile_pcre2(source)).flatten() {
            assert_eq!(linear.is_match(subject), is_match);
        }
    }
});
