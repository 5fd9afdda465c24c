//! Each plugin takes any log, and keeps the limit of fields.

#![no_main]

use bytes::Bytes;
use garrison_core::decoders::plugins::{JsonOptions, Plugin::*};
use garrison_core::event::{Event, MAX_DYNAMIC_FIELDS};
use garrison_core::patterns::work_limit::WorkLimit;

libfuzzer_sys::fuzz_target!(|data: &[u8]| {
    let (log, options) = (Bytes::copy_from_slice(data), JsonOptions { discards_null: false, joins_arrays: true });
    for plugin in [Json, SonicWall, PacketFilter, Symantec, ForwardedAlert, KeyValue, Audit, Cef, Envelope] {
        let mut event = Event { log: log.clone(), ..Event::default() };
        plugin.decode(&mut event, &log, options, &mut WorkLimit::default());
        assert!(event.dynamic.len() <= MAX_DYNAMIC_FIELDS);
    }
});
