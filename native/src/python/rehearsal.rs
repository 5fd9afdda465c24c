//! Past events on their way through one ruleset, or through two for a rehearsal.

use std::collections::{HashMap, HashSet};
use std::sync::{Arc, Mutex};

use pyo3::exceptions::PyValueError;
use pyo3::prelude::*;

use super::analyzer::{Analyzer, Decoded};
use super::memory::Memory;
use super::values::{Object, write_verdict};
use crate::analyzer::Judged;
use crate::analyzer::gate::{Access, Progress, ReplayGate};
use crate::analyzer::tally::{self, Key, Matches};
use crate::event::Arrival;
use crate::failure::lock;
use crate::verdict::Verdict;
use crate::{decoders, memory};

impl FromPyObject<'_, '_> for Access {
    type Error = PyErr;

    fn extract(object: Borrowed<'_, '_, PyAny>) -> PyResult<Self> {
        match object.extract()? {
            "open" => Ok(Self::Open),
            "refused" => Ok(Self::Refused),
            "counted" => Ok(Self::Counted),
            other => Err(PyValueError::new_err(format!("{other} is no access to the memory"))),
        }
    }
}

#[pyclass(frozen, module = "garrison_core")]
pub struct Detector {
    sender: Py<Analyzer>,
    /// The memory that decides `ignore` and `if_fts`, unless that is the sender's.
    decisions: Option<Arc<Mutex<memory::Memory>>>,
    counting: Py<Analyzer>,
}

impl Detector {
    fn decode(&self, arrival: &Arrival) -> PyResult<Option<decoders::Decoded>> {
        self.sender.get().with(|analyzer, memory| analyzer.decode(memory, arrival, None))
    }

    /// Return an event that another ruleset with the same decoders has decoded, as this one would decode it.
    fn take_over(&self, decoded: &decoders::Decoded) -> PyResult<decoders::Decoded> {
        self.sender.get().with(|analyzer, _| {
            let decoder = decoded.decoder.as_ref().map(|other| analyzer.ruleset.decoders[other.number].clone());
            decoders::Decoded { decoder, ..decoded.clone() }
        })
    }

    /// Return all verdicts on an event; None if it needs the memory and that is refused.
    fn list_verdicts(&self, mut decoded: decoders::Decoded, access: Access) -> PyResult<Option<Vec<Verdict>>> {
        let judged = self.sender.get().with(|analyzer, memory| {
            if !analyzer.options.shares {
                return Some(analyzer.apply_rules(memory, &mut decoded, None));
            }
            let mut decisions = self.decisions.as_deref().map(lock);
            let mut gate = ReplayGate { access, decisions: decisions.as_deref_mut() };
            analyzer.evaluate(memory, &mut decoded, &mut gate, Progress::default()).ok()
        })?;
        let Some(Judged { verdict, facts }) = judged else { return Ok(None) };
        if access == Access::Refused && !facts.is_empty() {
            return Ok(None);
        }
        let further = verdict.further.clone();
        let mut verdicts: Vec<_> = [verdict].into_iter().chain(further).collect();
        for fact in facts.iter().filter(|_| access == Access::Open) {
            verdicts.extend(self.counting.get().with(|analyzer, memory| analyzer.count_fact(memory, fact, 0))?);
        }
        Ok(Some(verdicts))
    }
}

#[pymethods]
impl Detector {
    #[new]
    fn new(sender: Py<Analyzer>, decisions: &Memory, counting: Py<Analyzer>) -> Self {
        let decisions = (!Arc::ptr_eq(&sender.get().memory, &decisions.0)).then(|| decisions.0.clone());
        Self { sender, decisions, counting }
    }

    fn detect<'py>(&self, py: Python<'py>, decoded: &Decoded) -> PyResult<Vec<Object<'py>>> {
        let verdicts = py.detach(|| self.list_verdicts(decoded.0.clone(), Access::Open))?;
        write_verdicts(py, &verdicts.unwrap_or_default())
    }
}

fn write_verdicts<'py>(py: Python<'py>, verdicts: &[Verdict]) -> PyResult<Vec<Object<'py>>> {
    verdicts.iter().map(|verdict| write_verdict(py, verdict)).collect()
}

/// The events of a batch that Python has decoded for each ruleset, by their place. None skips one.
type Prepared = HashMap<usize, [Option<Py<Decoded>>; 2]>;

/// One batch on its way through both rulesets.
struct Replay<'a> {
    detectors: [&'a Detector; 2],
    decodes_once: bool,
    access: Access,
    arrivals: Vec<Arrival>,
    prepared: Prepared,
    next_place: usize,
    /// The places of the events that were not counted, because they need the memory.
    left_out: Vec<usize>,
}

/// The place of an event, its matches with both rulesets, and its verdicts with the changed one.
struct Sample(usize, (Matches, Matches), Vec<Verdict>);

impl Replay<'_> {
    /// Count the events up to the next that may become a sample, and return it. Its explanation needs this memory.
    fn find_next_sample(&mut self, tally: &mut tally::Tally) -> PyResult<Option<Sample>> {
        while self.next_place < self.arrivals.len() {
            let place = self.next_place;
            self.next_place += 1;
            // Only the decoders of modules refuse messages. Such a message is no event for any ruleset.
            let [Some(old), new] = self.decode(place)? else { continue };
            let Some((before, after)) = self.judge(old, new)? else {
                self.left_out.push(place);
                continue;
            };
            if let Some(matches) = tally.add(self.arrivals[place].at, &before, &after) {
                return Ok(Some(Sample(place, matches, after)));
            }
        }
        Ok(None)
    }

    fn decode(&self, place: usize) -> PyResult<[Option<decoders::Decoded>; 2]> {
        let ([old, new], arrival) = (self.detectors, &self.arrivals[place]);
        if let Some(pair) = self.prepared.get(&place) {
            return Ok(pair.each_ref().map(|decoded| Some(decoded.as_ref()?.get().0.clone())));
        }
        let first = old.decode(arrival)?;
        let second = match &first {
            Some(decoded) if self.decodes_once => Some(new.take_over(decoded)?),
            _ => new.decode(arrival)?,
        };
        Ok([first, second])
    }

    /// Return the verdicts with both rulesets; None if one of them needs the memory and that is refused.
    fn judge(
        &self,
        old: decoders::Decoded,
        new: Option<decoders::Decoded>,
    ) -> PyResult<Option<(Vec<Verdict>, Vec<Verdict>)>> {
        let (Some(before), Some(new)) = (self.detectors[0].list_verdicts(old, self.access)?, new) else {
            return Ok(None);
        };
        Ok(self.detectors[1].list_verdicts(new, self.access)?.map(|after| (before, after)))
    }
}

#[pyclass(frozen, module = "garrison_core")]
pub struct Tally {
    tally: Mutex<tally::Tally>,
    decodes_once: bool,
}

#[pymethods]
impl Tally {
    #[new]
    #[pyo3(signature = (since, max_samples, watched_ids, *, decodes_once))]
    fn new(since: f64, max_samples: u64, watched_ids: HashSet<u64>, decodes_once: bool) -> Self {
        let tally = tally::Tally { since, max_samples, watched_ids, counts: Default::default() }.into();
        Self { tally, decodes_once }
    }

    fn replay(
        &self,
        detectors: [Py<Detector>; 2],
        arrivals: Vec<Arrival>,
        prepared: Prepared,
        access: Access,
        on_sample: Object,
    ) -> PyResult<Vec<usize>> {
        let (py, detectors) = (on_sample.py(), detectors.each_ref().map(Py::get));
        let decodes_once = self.decodes_once;
        let mut replay =
            Replay { detectors, decodes_once, access, arrivals, prepared, next_place: 0, left_out: Vec::new() };
        while let Some(Sample(place, (old, new), verdicts)) =
            py.detach(|| replay.find_next_sample(&mut lock(&self.tally)))?
        {
            on_sample.call1((place, old, new, write_verdicts(py, &verdicts)?))?;
        }
        Ok(replay.left_out)
    }

    fn list_counts(&self) -> Vec<(Key, u64)> {
        lock(&self.tally).counts.clone().into_iter().collect()
    }
}
