//! The held events and the scopes of one `DetectionSession`.

use std::sync::Mutex;

use pyo3::prelude::*;

use super::analyzer::{Analyzer, Decoded, Verdicts, write_judged};
use super::intake::Arrivals;
use super::values::{Object, Text, write_arrival, write_facts};
use crate::analyzer::batch::Batch;
use crate::failure::lock;
use crate::memory::table::{ScopeName, Table};
use crate::sharing::held::{HeldEvents, Question, Report, Results, Scopes, Standing};
use crate::sharing::{ALONE, SHARED, scope_log};
use crate::text::round_capacity;

/// The members of `garrison.correlation.messages.Question`. The numbers come from other nodes, and may be too large.
type QuestionRow = (i128, f64, Text, Text, i128, i128, i64);
/// An event with its facts, or with the position of its batch if the master must evaluate it.
type ReportRow<'py> = (Object<'py>, Vec<Object<'py>>, Option<u64>);
type CheckpointRow = (String, Text, f64, bool, bool);

fn to_question((token, at, Text(sender), Text(line), rule_id, checksum, period_s): QuestionRow) -> Question {
    Question { token: token as i64, at, sender, line, rule_id: rule_id as u64, checksum: checksum as i64, period_s }
}

#[pyclass(frozen, module = "garrison_core")]
pub struct Loader(Mutex<scope_log::Loader>);

#[pymethods]
impl Loader {
    #[new]
    fn new(checkpoints: Vec<Text>, agent_name: Text) -> Self {
        Self(scope_log::Loader::new(checkpoints.into_iter().map(|data| data.0).collect(), agent_name.0).into())
    }
}

#[pyclass(module = "garrison_core")]
pub struct Session {
    #[pyo3(set)]
    analyzer: Py<Analyzer>,
    held: HeldEvents,
}

impl Session {
    fn with_table<T>(&mut self, work: impl FnOnce(&mut HeldEvents, &mut Table) -> T) -> PyResult<T> {
        self.analyzer.get().with(|_, memory| work(&mut self.held, &mut memory.table))
    }
}

fn write_results(py: Python, results: Results) -> PyResult<(Verdicts, Vec<ReportRow>)> {
    let write_report = |report: &Report| match report {
        Report::Facts(arrival, facts) => Ok((write_arrival(py, arrival)?, write_facts(py, facts)?, None)),
        Report::Event(arrival, position) => Ok((write_arrival(py, arrival)?, Vec::new(), Some(*position))),
    };
    let reports = results.reports.iter().map(write_report).collect::<PyResult<_>>()?;
    Ok((Verdicts { outcomes: results.outcomes, failures: results.failures }, reports))
}

#[pymethods]
impl Session {
    #[new]
    fn new(analyzer: Py<Analyzer>, own_host: &str, first_serial: i64) -> Self {
        lock(&analyzer.get().memory).table.last_serial = first_serial;
        Self { analyzer, held: HeldEvents::new(Scopes::new(own_host)) }
    }

    fn set_time(&mut self, now: f64, at: f64) {
        (self.held.scopes.standing.now, lock(&self.analyzer.get().memory).table.now) = (now, at);
        self.held.scopes.note_load(None);
    }

    #[pyo3(signature = (*, is_master, is_alone, is_restricted, counts_network_here, question_room))]
    fn set_standing(
        &mut self,
        is_master: bool,
        is_alone: bool,
        is_restricted: bool,
        counts_network_here: bool,
        question_room: usize,
    ) {
        let standing = &mut self.held.scopes.standing;
        *standing =
            Standing { now: standing.now, is_master, is_alone, is_restricted, counts_network_here, question_room };
    }

    fn expect_replay(&mut self, until: f64) {
        self.held.scopes.replayed_until = until;
    }

    fn evaluate<'py>(
        &mut self,
        py: Python<'py>,
        position: u64,
        arrivals: &Arrivals,
    ) -> PyResult<(Verdicts, Vec<ReportRow<'py>>)> {
        let Batch { inputs, failures } = arrivals.take();
        let mut results =
            Results { outcomes: Vec::with_capacity(round_capacity(inputs.len())), reports: Vec::new(), failures };
        py.detach(|| {
            self.analyzer.get().with(|analyzer, memory| {
                for input in inputs {
                    if let Some(decoded) = input.decode(analyzer, memory, &mut results.failures) {
                        self.held.evaluate(analyzer, memory, decoded, position, &mut results);
                    }
                }
            })
        })?;
        write_results(py, results)
    }

    fn resume<'py>(&mut self, py: Python<'py>, is_patient: bool) -> PyResult<(Verdicts, Vec<ReportRow<'py>>)> {
        let mut results = Results::default();
        py.detach(|| {
            self.analyzer.get().with(|analyzer, memory| self.held.resume(analyzer, memory, is_patient, &mut results))
        })?;
        write_results(py, results)
    }

    fn evaluate_in_scope<'py>(
        &mut self,
        py: Python<'py>,
        decoded: &Decoded,
        scope: &str,
    ) -> PyResult<Option<(Object<'py>, Vec<Object<'py>>)>> {
        let mut decoded = decoded.0.clone();
        if !decoded.event.is_from_network() {
            return Ok(None);
        }
        write_judged(
            py,
            self.analyzer
                .get()
                .with(|analyzer, memory| self.held.evaluate_in_scope(analyzer, memory, &mut decoded, scope))?,
        )
    }

    fn measure_held(&self) -> (usize, Option<u64>) {
        self.held.measure()
    }

    fn is_holding(&self, sender: &[u8]) -> bool {
        self.held.is_holding(sender)
    }

    fn take_requests(&mut self) -> (Vec<String>, Vec<QuestionRow>) {
        let to_row = |asked: Question| {
            (
                asked.token.into(),
                asked.at,
                Text(asked.sender),
                Text(asked.line),
                asked.rule_id.into(),
                asked.checksum.into(),
                asked.period_s,
            )
        };
        let scopes = &mut self.held.scopes;
        (
            scopes.claims.drain(..).map(|name| name.to_string()).collect(),
            scopes.questions.drain(..).map(to_row).collect(),
        )
    }

    fn decide(&mut self, question: QuestionRow, scope: &str, offset_s: f64) -> PyResult<(bool, i64)> {
        self.analyzer.get().with(|_, memory| to_question(question).decide(memory, Some(scope), offset_s))
    }

    fn apply_decision(&mut self, question: QuestionRow, is_first: bool) {
        self.held.apply_decision(&to_question(question), is_first);
    }

    fn has_shared_token(&mut self, token: i128) -> bool {
        self.held.scopes.get_log(SHARED).0.repeats.contains(&(token as i64 & i64::MAX))
    }

    fn note_shared_token(&mut self, token: i128) {
        self.held.scopes.get_log(SHARED).0.note_counted(token as i64 & i64::MAX);
    }

    fn count_faults(&self) -> (u64, u64, u64) {
        let scopes = &self.held.scopes;
        (scopes.unloaded_events, scopes.faults.damaged, scopes.faults.unsaved)
    }

    fn load_step(&mut self, scope: &str, loader: &Loader, max_entries: usize) -> PyResult<bool> {
        self.with_table(|held, table| {
            let (log, faults) = held.scopes.get_log(scope);
            let is_loaded = lock(&loader.0).take_step(log, table, faults, max_entries);
            held.scopes.note_load(is_loaded.then_some(scope));
            is_loaded
        })
    }

    #[pyo3(signature = (scope = None))]
    fn request_rewrite(&mut self, scope: Option<&str>) -> PyResult<()> {
        self.with_table(|held, table| match scope {
            Some(name) => held.scopes.get_log(name).0.request_rewrite(table),
            None => held.scopes.request_rewrites(table),
        })
    }

    fn take_checkpoints(&mut self, released: Vec<String>, max_bytes: usize) -> PyResult<(Vec<CheckpointRow>, bool)> {
        let (checkpoints, has_more) = self.with_table(|held, table| {
            // The counts of a node that is alone reach no checkpoint.
            table.changed_scopes.shift_remove(ALONE);
            table.get_scope(&ALONE.into()).changed.clear();
            let names: Vec<ScopeName> = match released.is_empty() {
                true => held.list_changed_scopes(table),
                false => released.into_iter().map(Into::into).collect(),
            };
            held.scopes.take_checkpoints(table, &names, max_bytes)
        })?;
        let rows = checkpoints
            .into_iter()
            .map(|one| (one.scope.to_string(), Text(one.data.into()), one.ttl_s, one.begins_rewrite, one.ends_rewrite));
        Ok((rows.collect(), has_more))
    }

    fn forget(&mut self, scope: &str) -> PyResult<()> {
        self.with_table(|held, table| held.scopes.forget(table, scope))
    }

    fn drop_own_counts(&mut self) -> PyResult<()> {
        self.with_table(|_, table| table.end_scope(&ALONE.into(), None))
    }
}
