//! Rulesets and analyzers: single events for the log test, and batches for a node.

use std::collections::HashSet;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use pyo3::exceptions::PyValueError;
use pyo3::prelude::*;
use pyo3::types::PyTuple;

use super::intake::Arrivals;
use super::intel::Intel;
use super::memory::Memory;
use super::run;
use super::values::{
    Object, Text, read_event, read_fact, read_verdict, to_foreign, write_arrival, write_event, write_facts,
    write_verdict,
};
use crate::analyzer::batch::{Batch, Input};
use crate::analyzer::trace::{LayerTrace, Refusal, RuleTry, Trace};
use crate::analyzer::{self, Judged, Options};
use crate::decoders;
use crate::event::{Arrival, Event};
use crate::failure::{Failure, guard, lock};
use crate::verdict::Outcome;
use crate::{memory, roster, rules};

#[pyclass(frozen, module = "garrison_core")]
pub struct Ruleset(Arc<rules::Ruleset>);

#[pymethods]
impl Ruleset {
    #[new]
    fn new(py: Python, tables: &[u8], rule_infos: Vec<Object>) -> PyResult<Self> {
        let ruleset = py.detach(|| run(|| rules::Ruleset::load(tables)))?.map_err(PyValueError::new_err)?;
        for (info, twin) in
            ruleset.rules.iter().map(|rule| &rule.info).chain(ruleset.sigma.list_infos()).zip(&rule_infos)
        {
            _ = info.twin.set(to_foreign(twin));
        }
        Ok(Self(Arc::new(ruleset)))
    }
}

#[pyclass(frozen, module = "garrison_core")]
pub struct Roster(Arc<roster::Roster>);

#[pymethods]
impl Roster {
    #[new]
    fn new() -> Self {
        Self(Arc::default())
    }

    fn set(&self, agent_id: Text, customer: Text, groups: Vec<Text>, labels: Vec<(Text, Text)>) {
        let groups = groups.into_iter().map(|group| group.0).collect();
        let labels = labels.into_iter().map(|(key, value)| (key.0, value.0)).collect();
        self.0.set(agent_id.0, roster::Profile::new(customer.0, groups, labels));
    }
}

#[pyclass(frozen, module = "garrison_core")]
pub struct Decoded(pub decoders::Decoded);

#[pymethods]
impl Decoded {
    #[getter]
    fn event<'py>(&self, py: Python<'py>) -> PyResult<Object<'py>> {
        write_event(py, &self.0.event)
    }
}

impl FromPyObject<'_, '_> for Input {
    type Error = PyErr;

    fn extract(object: Borrowed<'_, '_, PyAny>) -> PyResult<Self> {
        match object.is_instance_of::<PyTuple>() {
            true => object.extract().map(Self::Raw),
            false => Ok(Self::Decoded(object.cast::<Decoded>()?.get().0.clone(), None)),
        }
    }
}

/// The verdicts of a batch, and its events that failed.
#[pyclass(frozen, module = "garrison_core")]
pub struct Verdicts {
    pub outcomes: Vec<Outcome>,
    pub failures: Vec<Failure>,
}

#[pymethods]
impl Verdicts {
    #[new]
    fn new(outcomes: Vec<(Option<Arrival>, Object)>) -> PyResult<Self> {
        let outcomes =
            outcomes.into_iter().map(|(arrival, verdict)| Ok(Outcome { arrival, verdict: read_verdict(&verdict)? }));
        Ok(Self { outcomes: outcomes.collect::<PyResult<_>>()?, failures: Vec::new() })
    }

    fn __len__(&self) -> usize {
        self.outcomes.len()
    }

    fn to_list<'py>(&self, py: Python<'py>) -> PyResult<Vec<(Option<Object<'py>>, Object<'py>)>> {
        let write = |outcome: &Outcome| {
            Ok((
                outcome.arrival.as_ref().map(|arrival| write_arrival(py, arrival)).transpose()?,
                write_verdict(py, &outcome.verdict)?,
            ))
        };
        self.outcomes.iter().map(write).collect()
    }

    fn list_failures<'py>(&self, py: Python<'py>) -> PyResult<Vec<(Object<'py>, &str)>> {
        self.failures.iter().map(|failure| Ok((write_arrival(py, &failure.arrival)?, &failure.message[..]))).collect()
    }
}

/// Each part of a trace reaches Python as the `TypedDict` of the same name.
#[derive(IntoPyObject)]
struct LayerRow {
    decoders: Vec<DecoderRow>,
    rules: Vec<RuleRow>,
}

#[derive(IntoPyObject)]
struct DecoderRow {
    number: usize,
    option: &'static str,
    fits: bool,
}

#[derive(IntoPyObject)]
struct RuleRow {
    number: usize,
    depth: usize,
    has_children: bool,
    refusal: Option<RefusalRow>,
    earlier_count: Option<usize>,
}

#[derive(IntoPyObject)]
struct RefusalRow {
    option: &'static str,
    index: usize,
    value: Option<Text>,
}

fn to_rows(trace: Trace) -> Vec<LayerRow> {
    let to_row = |RuleTry { rule, depth, has_children, refusal, earlier_count }| {
        let refusal = refusal.map(|refusal| match refusal {
            Refusal::DecodedAs(name) => RefusalRow { option: "decoded_as", index: 0, value: name.map(Text) },
            Refusal::Check(index, value) => RefusalRow { option: "check", index, value: value.map(Text) },
            Refusal::Stateful(option) => RefusalRow { option, index: 0, value: None },
        });
        RuleRow { number: rule, depth, has_children, refusal, earlier_count }
    };
    let to_layer = |LayerTrace { decoders, rules }| LayerRow {
        decoders: decoders.into_iter().map(|(number, option, fits)| DecoderRow { number, option, fits }).collect(),
        rules: rules.into_iter().map(to_row).collect(),
    };
    [trace.first].into_iter().chain(trace.starter).map(to_layer).collect()
}

pub fn write_judged<'py>(py: Python<'py>, judged: Option<Judged>) -> PyResult<Option<(Object<'py>, Vec<Object<'py>>)>> {
    judged.map(|judged| Ok((write_verdict(py, &judged.verdict)?, write_facts(py, &judged.facts)?))).transpose()
}

#[pyclass(frozen, module = "garrison_core")]
pub struct Analyzer {
    analyzer: Mutex<analyzer::Analyzer>,
    pub memory: Arc<Mutex<memory::Memory>>,
    /// The idle analyzers of the threads that work ahead, each with its scratch memory.
    spares: Mutex<Vec<(analyzer::Analyzer, memory::Memory)>>,
    ruleset: Arc<rules::Ruleset>,
    options: Options,
}

impl Analyzer {
    /// Return an event of Python with the profile of its agent.
    fn read_event(&self, event: &Object) -> PyResult<Event> {
        let event = read_event(event)?;
        Ok(Event { profile: self.options.roster.find(&event.agent_id), ..event })
    }

    /// Return the result of `work` on the analyzer and its memory.
    pub fn with<T>(&self, work: impl FnOnce(&mut analyzer::Analyzer, &mut memory::Memory) -> T) -> PyResult<T> {
        run(|| work(&mut lock(&self.analyzer), &mut lock(&self.memory)))
    }
}

#[pymethods]
impl Analyzer {
    #[new]
    #[pyo3(signature = (ruleset, memory, intel, roster, *, short_name, shares, is_log_test, tries_all, ignores_each_sender, max_search_s))]
    #[allow(clippy::too_many_arguments, reason = "these are keywords in Python")]
    fn new(
        ruleset: &Ruleset,
        memory: &Memory,
        intel: &Intel,
        roster: &Roster,
        short_name: Text,
        shares: bool,
        is_log_test: bool,
        tries_all: bool,
        ignores_each_sender: bool,
        max_search_s: f64,
    ) -> Self {
        let (short_name, max_search_time) = (short_name.0, Duration::from_secs_f64(max_search_s));
        let (intel, roster) = (intel.0.clone(), roster.0.clone());
        let options =
            Options { short_name, shares, is_log_test, tries_all, ignores_each_sender, max_search_time, intel, roster };
        let analyzer = analyzer::Analyzer::new(ruleset.0.clone(), options.clone()).into();
        Self { analyzer, memory: memory.0.clone(), spares: Mutex::default(), ruleset: ruleset.0.clone(), options }
    }

    fn build_event<'py>(&self, py: Python<'py>, arrival: Arrival) -> PyResult<Option<Object<'py>>> {
        self.with(|analyzer, memory| analyzer.build_event(memory, &arrival))?
            .map(|event| write_event(py, &event))
            .transpose()
    }

    fn adopt(&self, arrival: Arrival, event: Object) -> PyResult<Decoded> {
        let event = self.read_event(&event)?;
        lock(&self.memory).losses.lacking_fields += u64::from(event.lacks_fields);
        Ok(Decoded(decoders::Decoded::new(arrival, event, None)))
    }

    fn decode(&self, arrival: Arrival) -> PyResult<Option<Decoded>> {
        self.with(|analyzer, memory| analyzer.decode(memory, &arrival, None).map(Decoded))
    }

    #[pyo3(signature = (event, *, is_traced = false))]
    fn analyze<'py>(
        &self,
        py: Python<'py>,
        event: Input,
        is_traced: bool,
    ) -> PyResult<(Option<Object<'py>>, Vec<LayerRow>)> {
        let mut trace = is_traced.then(Trace::default);
        let verdict = py.detach(|| {
            self.with(|analyzer, memory| {
                let mut decoded = match event {
                    Input::Raw(arrival) => analyzer.decode(memory, &arrival, trace.as_mut())?,
                    Input::Decoded(decoded, _) => decoded,
                };
                Some(analyzer.apply_rules(memory, &mut decoded, trace.as_mut()).verdict)
            })
        })?;
        Ok((verdict.map(|verdict| write_verdict(py, &verdict)).transpose()?, trace.map(to_rows).unwrap_or_default()))
    }

    fn work_ahead(&self, py: Python, arrivals: &Arrivals) -> PyResult<()> {
        let work = || {
            let (spare, mut batch) = (lock(&self.spares).pop(), arrivals.take());
            let (mut analyzer, mut scratch) = spare.unwrap_or_else(|| {
                (analyzer::Analyzer::new(self.ruleset.clone(), self.options.clone()), memory::Memory::default())
            });
            batch.work_ahead(&mut analyzer, &mut scratch);
            *arrivals.lock() = batch;
            let losses = std::mem::take(&mut scratch.losses);
            lock(&self.spares).push((analyzer, scratch));
            // The lock is taken for each batch of the event loop, so most calls should not wait for it.
            if losses.undecoded + losses.lacking_fields > 0 {
                lock(&self.memory).losses.add_decoding(losses);
            }
        };
        py.detach(|| run(work))
    }

    fn analyze_batch(&self, py: Python, arrivals: &Arrivals) -> PyResult<Verdicts> {
        let Batch { inputs, mut failures } = arrivals.take();
        let mut outcomes = Vec::with_capacity(inputs.len());
        py.detach(|| {
            self.with(|analyzer, memory| {
                for input in inputs {
                    let Some((mut decoded, draft)) = input.decode(analyzer, memory, &mut failures) else { continue };
                    let arrival = decoded.arrival.clone();
                    let judge = || {
                        let adopted = draft.and_then(|draft| analyzer.adopt(memory, &decoded, *draft));
                        adopted.unwrap_or_else(|| analyzer.apply_rules(memory, &mut decoded, None)).verdict
                    };
                    match guard(&arrival, judge) {
                        Ok(verdict) => outcomes.push(Outcome { arrival: Some(arrival), verdict }),
                        Err(failure) => failures.push(failure),
                    }
                }
            })
        })?;
        Ok(Verdicts { outcomes, failures })
    }

    #[pyo3(signature = (fact, token = 0, scope = None))]
    fn count_fact<'py>(&self, fact: Object<'py>, token: i128, scope: Option<&str>) -> PyResult<Option<Object<'py>>> {
        let read = read_fact(&fact)?;
        let verdict = self.with(|analyzer, memory| {
            memory.table.scope = scope.map(Into::into);
            analyzer.count_fact(memory, &read, token as i64)
        });
        lock(&self.memory).table.scope = None;
        verdict?.map(|verdict| write_verdict(fact.py(), &verdict)).transpose()
    }

    fn retrace(&self, arrival: Arrival, verdict: Object, path: HashSet<usize>) -> PyResult<Vec<LayerRow>> {
        let verdict = read_verdict(&verdict)?;
        self.with(|analyzer, memory| to_rows(analyzer.retrace(memory, &arrival, &verdict, &path)))
    }

    fn list_sigma_sources(&self, event: Object) -> PyResult<Vec<String>> {
        let event = read_event(&event)?;
        self.with(|analyzer, _| analyzer.ruleset.sigma.list_sources(&event).into_iter().map(String::from).collect())
    }

    fn count_earlier_events(&self, rule_number: usize, event: Object) -> PyResult<usize> {
        let event = self.read_event(&event)?;
        self.with(|analyzer, memory| analyzer.count_earlier_events(memory, rule_number, &event).unwrap_or(0))
    }
}
