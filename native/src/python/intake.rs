//! Batches of events, and the channels of agents.

use std::sync::{Mutex, MutexGuard};

use bytes::Bytes;
use pyo3::prelude::*;

use super::analyzer::Decoded;
use super::envelope::Opener;
use super::run;
use super::values::{Object, Text, write_arrival};
use crate::analyzer::batch::{Batch, Input};
use crate::event::Arrival;
use crate::failure::lock;
use crate::intake::channel::{self, Amount};
use crate::intake::messages::Problem;
use crate::intake::reader::SharedChannel;
use crate::intake::{recent, wal};
use crate::packer::Packer;

#[pyclass(frozen, module = "garrison_core")]
pub struct Arrivals(Mutex<Batch>);

impl Arrivals {
    pub fn lock(&self) -> MutexGuard<'_, Batch> {
        lock(&self.0)
    }

    /// Return all events, and leave the batch empty.
    pub fn take(&self) -> Batch {
        std::mem::take(&mut self.lock())
    }

    pub fn add(&self, arrivals: Vec<Arrival>) {
        self.lock().inputs.extend(arrivals.into_iter().map(Input::Raw));
    }
}

#[pymethods]
impl Arrivals {
    #[new]
    #[pyo3(signature = (arrivals = Vec::new()))]
    fn new(arrivals: Vec<Arrival>) -> Self {
        Self(Batch { inputs: arrivals.into_iter().map(Input::Raw).collect(), failures: Vec::new() }.into())
    }

    fn __len__(&self) -> usize {
        self.lock().inputs.len()
    }

    fn measure_bytes(&self) -> usize {
        self.lock().inputs.iter().map(Input::get_arrival).map(|one| one.location.len() + one.message.len()).sum()
    }

    fn take_from(&self, other: &Self) {
        let inputs = other.take().inputs;
        self.lock().inputs.extend(inputs);
    }

    fn to_list<'py>(&self, py: Python<'py>) -> PyResult<Vec<Object<'py>>> {
        let arrivals: Vec<Arrival> = self.lock().inputs.iter().map(|input| input.get_arrival().clone()).collect();
        arrivals.iter().map(|arrival| write_arrival(py, arrival)).collect()
    }

    #[pyo3(signature = (queues, location_end = None))]
    fn select<'py>(&self, py: Python<'py>, queues: &str, location_end: Option<&[u8]>) -> PyResult<Vec<Object<'py>>> {
        let fits =
            |one: &&Arrival| queues.contains(one.queue) || location_end.is_some_and(|end| one.location.ends_with(end));
        let selected: Vec<Arrival> = self.lock().inputs.iter().map(Input::get_arrival).filter(fits).cloned().collect();
        selected.iter().map(|arrival| write_arrival(py, arrival)).collect()
    }

    fn replace(&self, queues: &str, events: Vec<Option<PyRef<Decoded>>>) {
        let mut events = events.iter();
        self.lock().inputs.retain_mut(|input| {
            !queues.contains(input.get_arrival().queue)
                || events
                    .next()
                    .and_then(Option::as_ref)
                    .map(|event| *input = Input::Decoded(event.0.clone(), None))
                    .is_some()
        });
    }
}

#[pyclass(module = "garrison_core")]
pub struct RecentIds(recent::RecentIds);

#[pymethods]
impl RecentIds {
    #[new]
    fn new() -> Self {
        Self(recent::RecentIds::default())
    }

    fn drop_repeats(&mut self, arrivals: &Arrivals) {
        arrivals.lock().inputs.retain(|input| {
            let id = &input.get_arrival().id;
            id.is_empty() || self.0.add_if_new(id)
        });
    }

    fn add_fatal(&mut self, id: Text) {
        self.0.fatal.insert(id.0);
    }

    fn restore(&mut self, ids: Vec<Text>) {
        self.0.older = ids.into_iter().take(2 * recent::MAX_RECENT_IDS).map(|id| id.0).collect();
    }

    fn list_changed(&self) -> Vec<Text> {
        let all = self.0.newer.iter().chain(&self.0.older).filter(|_| !self.0.newer.is_empty());
        all.cloned().map(Text).collect()
    }
}

#[pyclass(frozen, module = "garrison_core")]
pub struct Channel(pub SharedChannel);

fn to_texts(envelopes: impl IntoIterator<Item = Bytes>) -> Vec<Text> {
    envelopes.into_iter().map(Text).collect()
}

#[pymethods]
impl Channel {
    #[new]
    #[pyo3(signature = (*, verifies_counters = false))]
    fn new(verifies_counters: bool) -> Self {
        Self(Mutex::new(channel::Channel::new(verifies_counters)).into())
    }

    fn bind(&self, agent_id: String, origin: Text) {
        let sender = &mut lock(&self.0).sender;
        (sender.id, sender.origin) = (agent_id, origin.0);
    }

    #[pyo3(signature = (*, has_receipts, has_batches))]
    fn agree(&self, has_receipts: bool, has_batches: bool) {
        let sender = &mut lock(&self.0).sender;
        (sender.has_receipts, sender.has_batches) = (has_receipts, has_batches);
    }

    fn set_opener(&self, opener: Option<&Opener>) {
        lock(&self.0).opener = opener.map(|opener| opener.0.clone());
    }

    fn split_frames(&self, data: &[u8]) -> Vec<Text> {
        to_texts(lock(&self.0).frames.feed(data))
    }

    #[getter]
    fn is_broken(&self) -> bool {
        lock(&self.0).frames.is_broken
    }

    #[getter]
    fn incomplete_bytes(&self) -> usize {
        lock(&self.0).frames.measure()
    }

    #[getter]
    fn has_backlog(&self) -> bool {
        !lock(&self.0).backlog.is_empty()
    }

    fn add_envelopes(&self, envelopes: Vec<Text>) {
        lock(&self.0).backlog.extend(envelopes.into_iter().map(|envelope| envelope.0));
    }

    fn list_envelopes(&self) -> Vec<Text> {
        to_texts(lock(&self.0).backlog.clone())
    }

    fn take_envelopes(&self) -> Vec<Text> {
        to_texts(std::mem::take(&mut lock(&self.0).backlog))
    }

    fn begin_step(&self) {
        lock(&self.0).step = Amount::default();
    }

    #[getter]
    fn step(&self) -> (usize, usize) {
        let step = lock(&self.0).step;
        (step.count, step.bytes)
    }

    fn read_events(&self, now: f64, at: f64, arrivals: &Arrivals) -> PyResult<Option<Text>> {
        let (mut channel, mut read) = (lock(&self.0), Vec::new());
        let result = run(|| channel.read_events(now, at, &mut read));
        arrivals.add(read);
        result.map(|()| channel.has_step_left().then(|| channel.pop_envelope()).flatten().map(Text))
    }

    fn read_message(
        &self,
        message: Text,
        sealed_bytes: usize,
        at: f64,
        arrivals: &Arrivals,
    ) -> PyResult<(Option<Text>, Option<&'static str>)> {
        let mut read = Vec::new();
        let problem = run(|| lock(&self.0).read_message(message.0, sealed_bytes, at, &mut read))?;
        arrivals.add(read);
        Ok(match problem {
            Some(Problem::NoEvent(text)) => (Some(Text(text)), None),
            Some(Problem::InvalidBatch(reason)) => (None, Some(reason)),
            None => (None, None),
        })
    }

    fn note_opened(&self, counters: (u64, u64), is_aes: bool, size_bytes: usize, now: f64) {
        lock(&self.0).note_opened(counters, is_aes, size_bytes, now);
    }

    #[getter]
    fn counters(&self) -> Option<(u64, u64)> {
        lock(&self.0).counters
    }

    #[setter]
    fn set_counters(&self, counters: Option<(u64, u64)>) {
        lock(&self.0).counters = counters;
    }

    #[getter]
    fn is_blowfish(&self) -> bool {
        lock(&self.0).is_blowfish
    }

    #[getter]
    fn last_valid_at(&self) -> f64 {
        lock(&self.0).last_valid_at
    }

    #[getter]
    fn opened_count(&self) -> u64 {
        lock(&self.0).opened_count
    }

    #[getter]
    fn event_count(&self) -> u64 {
        lock(&self.0).event_count
    }

    fn note_keepalive(&self, message: Option<&[u8]>) {
        lock(&self.0).note_keepalive(message);
    }

    fn take_keepalive_repeats(&self) -> usize {
        std::mem::take(&mut lock(&self.0).keepalive_repeats)
    }

    fn take_last_number(&self) -> Option<u64> {
        lock(&self.0).last_number.take()
    }

    fn take_unbilled(&self) -> (usize, usize) {
        let unbilled = std::mem::take(&mut lock(&self.0).unbilled);
        (unbilled.count, unbilled.bytes)
    }
}

#[pyfunction]
fn encode_wal_records(reads: Vec<(String, Vec<Text>)>, at: f64, is_sealed: bool) -> Text {
    let mut records = Packer::default();
    for (source, messages) in reads {
        let messages: Vec<Bytes> = messages.into_iter().map(|message| message.0).collect();
        wal::append_record(&mut records, is_sealed, &source, at, &messages);
    }
    Text(records.0.into())
}

pub fn add_to(module: &Bound<PyModule>) -> PyResult<()> {
    module.add("MAX_STEP_MESSAGES", channel::MAX_STEP_MESSAGES)?;
    module.add("MAX_STEP_BYTES", channel::MAX_STEP_BYTES)?;
    module.add("MAX_RECENT_IDS", recent::MAX_RECENT_IDS)?;
    module.add_class::<Arrivals>()?;
    module.add_class::<Channel>()?;
    module.add_class::<RecentIds>()?;
    module.add_function(wrap_pyfunction!(encode_wal_records, module)?)
}
