//! The memory of detection, for the status report and for the files that keep a part of it.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use bytes::Bytes;
use pyo3::prelude::*;

use super::values::Text;
use crate::failure::lock;
use crate::memory;
use crate::memory::key::Kind;

#[pyclass(frozen, module = "garrison_core")]
pub struct Memory(pub Arc<Mutex<memory::Memory>>);

fn to_pairs(lines: Vec<(Bytes, Bytes)>) -> Vec<(Text, Text)> {
    lines.into_iter().map(|(sender, line)| (Text(sender), Text(line))).collect()
}

#[pymethods]
impl Memory {
    #[new]
    fn new(max_bytes: usize) -> Self {
        let made = Self(Arc::default());
        made.set_limit(max_bytes);
        made
    }

    fn set_limit(&self, max_bytes: usize) {
        lock(&self.0).table.max_bytes = max_bytes;
    }

    fn measure(&self) -> (usize, usize) {
        lock(&self.0).table.measure()
    }

    fn count_evicted(&self) -> BTreeMap<&'static str, u64> {
        Kind::ALL.map(|(_, name)| name).into_iter().zip(lock(&self.0).table.forgotten).collect()
    }

    fn list_cuts(&self) -> Vec<(Text, &'static str, Text, u64, f64)> {
        let cuts = lock(&self.0).table.cuts.clone();
        cuts.into_iter()
            .map(|cut| (Text(cut.sender), cut.topic.kind.name(), Text(cut.topic.subject.clone()), cut.entries, cut.at))
            .collect()
    }

    #[getter]
    fn unfinished(&self) -> u64 {
        lock(&self.0).losses.unfinished
    }

    #[getter]
    fn lacking_fields(&self) -> u64 {
        lock(&self.0).losses.lacking_fields
    }

    #[getter]
    fn undecoded(&self) -> u64 {
        lock(&self.0).losses.undecoded
    }

    #[getter]
    fn unknown_rules(&self) -> u64 {
        lock(&self.0).losses.unknown_rules
    }

    #[getter]
    fn last_refusal(&self) -> (Text, String) {
        let (location, reason) = lock(&self.0).losses.last_refusal.clone();
        (Text(location), reason)
    }

    fn note_refusal(&self, location: &[u8], reason: String) {
        lock(&self.0).losses.note_refusal(location, reason);
    }

    fn has_line(&self, line: &[u8]) -> bool {
        lock(&self.0).has_line(line)
    }

    fn add_line(&self, line: &[u8], sender: &[u8], at: f64) -> bool {
        lock(&self.0).add_line(line, sender, at, 0)
    }

    fn list_lines(&self) -> Vec<(Text, Text)> {
        to_pairs(lock(&self.0).list_lines())
    }

    fn restore_log(&self, host: &[u8], rule_id: i64, log: Text, at: f64) {
        lock(&self.0).restore_log(host, rule_id, log.0, at);
    }

    fn track_changes(&self) {
        lock(&self.0).track_changes();
    }

    fn take_new_lines(&self) -> Vec<(Text, Text)> {
        to_pairs(lock(&self.0).first_seen.added.as_mut().map(std::mem::take).unwrap_or_default())
    }

    fn take_changed_logs(&self) -> Vec<((Text, i64), Option<Text>)> {
        let changed = lock(&self.0).take_changed_logs();
        changed.into_iter().map(|((host, rule_id), log)| ((Text(host), rule_id), log.map(Text))).collect()
    }
}
