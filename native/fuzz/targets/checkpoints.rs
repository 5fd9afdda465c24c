//! Any bytes load as a checkpoint or count as damaged, and what has loaded can be saved and read again.

#![no_main]

use bytes::Bytes;
use garrison_core::memory::table::Table;
use garrison_core::sharing::checkpoint;
use garrison_core::sharing::scope_log::{Faults, Loader, ScopeLog};

libfuzzer_sys::fuzz_target!(|data: &[u8]| {
    let (mut table, mut log, mut faults) = (Table::default(), ScopeLog::new("shared".into(), 0.0), Faults::default());
    table.max_bytes = 1 << 20;
    let mut loader = Loader::new(vec![Bytes::copy_from_slice(data); 2], Bytes::new());
    assert!(loader.take_step(&mut log, &mut table, &mut faults, usize::MAX));
    log.request_rewrite(&mut table);
    assert!(checkpoint::read(&log.take_checkpoint(&mut table, &mut faults).data).is_some());
});
