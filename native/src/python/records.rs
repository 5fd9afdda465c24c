//! The writer of records. It has no lock, because it takes the GIL again for each question to Python.

use bytes::Bytes;
use pyo3::prelude::*;
use pyo3::types::PyBytes;

use super::analyzer::Verdicts;
use super::values::{Object, Text, from_foreign, read_verdict, to_tuple, write_rule, write_verdict};
use super::{CoreFault, run};
use crate::event::{Foreign, Static};
use crate::records::spool::{ColumnField, SpoolBatch, SyscheckFields};
use crate::records::{Batch, Fallible, Host, Labels, Mitre, Plan, Responder, Writer};
use crate::verdict::{RuleInfo, Verdict};

type LabelRow = (Text, Text);

/// Passes the writer's questions to a `garrison.alerts.record.RecordSource`.
struct PythonHost<'a> {
    source: &'a Py<PyAny>,
    can_respond: Option<&'a Py<PyAny>>,
}

impl PythonHost<'_> {
    /// Return the answer of the source's `method`. `call` gets that method, and calls it.
    fn ask<T: for<'py> FromPyObjectOwned<'py>>(
        &self,
        method: &str,
        call: impl for<'py> FnOnce(Object<'py>) -> PyResult<Object<'py>>,
    ) -> Fallible<T> {
        Python::attach(|py| {
            let answer = self.source.bind(py).getattr(method).and_then(call);
            answer.and_then(|answer| answer.extract().map_err(Into::into)).map_err(|error| format!("{method}: {error}"))
        })
    }
}

fn to_bytes(text: Text) -> Bytes {
    text.0
}

fn to_list(texts: Vec<Text>) -> Vec<Bytes> {
    texts.into_iter().map(to_bytes).collect()
}

fn to_column(names: Vec<Text>) -> Vec<ColumnField> {
    names.into_iter().map(|Text(name)| (Static::from_name(&name), name.into())).collect()
}

impl Host for PythonHost<'_> {
    fn describe_agent(&self, id: &[u8]) -> Fallible<(Option<Bytes>, Option<Labels>, Option<Bytes>)> {
        let (address, labels, customer): (Option<Text>, Option<Vec<LabelRow>>, Option<Text>) =
            self.ask("describe_agent", |method| method.call1((id,)))?;
        let labels = labels.map(|labels| labels.into_iter().map(|(name, value)| (name.0, value.0)).collect());
        Ok((address.map(to_bytes), labels, customer.map(to_bytes)))
    }

    fn describe_mitre(&self, rule: &RuleInfo) -> Fallible<Option<Mitre>> {
        let Some(mark) = &rule.mitre else { return Ok(None) };
        let pairs: Vec<_> = mark.pairs.iter().map(|(tactic, technique)| (&tactic[..], &technique[..])).collect();
        let answer: Option<(Text, Option<Vec<Text>>)> =
            self.ask("describe_mitre", |method| method.call1((to_tuple(method.py(), &mark.ids)?, pairs)))?;
        Ok(answer.map(|(json, techniques)| Mitre { json: json.0, techniques: techniques.map(to_list) }))
    }

    fn can_respond(&self, rule: &RuleInfo) -> Fallible<bool> {
        let ask = |test: &Py<PyAny>| Python::attach(|py| test.bind(py).call1((write_rule(py, rule)?,))?.is_truthy());
        self.can_respond.map_or(Ok(false), ask).map_err(|error| format!("can_respond: {error}"))
    }

    fn format_time(&self, second: i64) -> Fallible<Bytes> {
        self.ask("format_time", |method| method.call1((second,))).map(to_bytes)
    }

    fn encode_syscheck(&self, syscheck: &Foreign) -> Fallible<Bytes> {
        self.ask("encode_syscheck", |method| method.call1((from_foreign(method.py(), syscheck),))).map(to_bytes)
    }

    fn format_syscheck_lines(&self, syscheck: &Foreign) -> Fallible<Bytes> {
        self.ask("format_syscheck_lines", |method| method.call1((from_foreign(method.py(), syscheck),))).map(to_bytes)
    }

    fn list_syscheck_fields(&self, syscheck: &Foreign, age_ms: Option<i64>) -> Fallible<SyscheckFields> {
        let (values, Text(json)): (Vec<Option<Text>>, _) =
            self.ask("list_syscheck_fields", |method| method.call1((from_foreign(method.py(), syscheck), age_ms)))?;
        Ok(SyscheckFields { values: values.into_iter().map(|value| value.map(to_bytes)).collect(), json })
    }
}

#[derive(FromPyObject)]
struct Outputs {
    alerts_json: bool,
    alerts_text: bool,
    custom_layout: Option<Text>,
    archives_json: bool,
    archives_text: bool,
    firewall: bool,
    spool: bool,
}

#[pyclass(module = "garrison_core")]
pub struct RecordWriter {
    writer: Writer,
    source: Py<PyAny>,
    /// The test whose answers the writer has.
    can_respond: Option<Py<PyAny>>,
}

#[pymethods]
impl RecordWriter {
    #[new]
    fn new(
        outputs: Outputs,
        names: (Text, Option<Text>, Option<Text>),
        columns: Vec<Vec<Text>>,
        source: Py<PyAny>,
    ) -> Self {
        let plan = Plan {
            manager_name: to_bytes(names.0),
            cluster_name: names.1.map(to_bytes),
            node_name: names.2.map(to_bytes),
            alerts_json: outputs.alerts_json,
            alerts_text: outputs.alerts_text,
            custom_layout: outputs.custom_layout.map(to_bytes),
            archives_json: outputs.archives_json,
            archives_text: outputs.archives_text,
            firewall: outputs.firewall,
            spool_columns: outputs.spool.then(|| columns.into_iter().map(to_column).collect()),
        };
        Self { writer: Writer::new(plan), source, can_respond: None }
    }

    fn write<'py>(
        &mut self,
        py: Python<'py>,
        verdicts: &Verdicts,
        offset: u64,
        can_respond: Option<Object<'py>>,
    ) -> PyResult<Object<'py>> {
        if self.can_respond.as_ref().map(Py::as_ptr) != can_respond.as_ref().map(Bound::as_ptr) {
            self.writer.forget_responses();
            self.can_respond = can_respond.clone().map(Bound::unbind);
        }
        let host = PythonHost { source: &self.source, can_respond: self.can_respond.as_ref() };
        let batch = py.detach(|| run(|| self.writer.write(&host, &verdicts.outcomes, offset)))?;
        run(|| write_batch(py, batch))?
    }

    fn forget_agent(&mut self, agent_id: &[u8]) {
        self.writer.forget_agent(agent_id);
    }

    fn format_alert(&mut self, verdict: Object, alert_id: &str) -> PyResult<Text> {
        let host = PythonHost { source: &self.source, can_respond: None };
        let verdict = read_verdict(&verdict)?;
        let line = run(|| self.writer.format_alert(&host, &verdict, alert_id.as_bytes()))?;
        line.map(|line| Text(line.into())).map_err(CoreFault::new_err)
    }
}

/// A batch reaches Python as the `TypedDict` of the same name, and so do its rows.
#[derive(IntoPyObject)]
struct WrittenBatch<'a, 'py> {
    files: Vec<Bound<'py, PyBytes>>,
    spool: Vec<SpoolRow<'a>>,
    levels: Vec<i64>,
    times: Vec<f64>,
    responders: Vec<Vec<(Object<'py>, Bound<'py, PyBytes>)>>,
    failures: Vec<FailureRow<'a>>,
}

#[derive(IntoPyObject)]
struct SpoolRow<'a> {
    first_ms: i64,
    events: usize,
    stand_in: u8,
    body_checksum: u32,
    body: &'a [u8],
}

#[derive(IntoPyObject)]
struct FailureRow<'a> {
    location: &'a [u8],
    full_log: &'a [u8],
    fault: &'a str,
}

fn write_batch<'py>(py: Python<'py>, mut batch: Batch) -> PyResult<Object<'py>> {
    let files = batch.files.list().map(|file| PyBytes::new(py, file)).into();
    let spool = batch.spool.iter().map(|&SpoolBatch { first_ms, events, stand_in, body_checksum, ref body }| {
        SpoolRow { first_ms, events, stand_in, body_checksum, body }
    });
    let (levels, times): (Vec<_>, Vec<_>) = batch.alerts.iter().map(|alert| (alert.level, alert.at)).unzip();
    let events = batch.responders.chunk_by(|one, next| one.outcome == next.outcome);
    let responders = events.map(|layers| write_responders(py, layers)).collect::<PyResult<Vec<_>>>()?;
    let failures = batch.failures.iter().map(|(event, fault)| FailureRow {
        location: &event.location,
        full_log: &event.full_log,
        fault,
    });
    let written =
        WrittenBatch { files, spool: spool.collect(), levels, times, responders, failures: failures.collect() };
    Ok(written.into_pyobject(py)?.into_any())
}

fn write_responders<'py>(py: Python<'py>, layers: &[Responder]) -> PyResult<Vec<(Object<'py>, Bound<'py, PyBytes>)>> {
    let write = |responder: &Responder| {
        let alone = Verdict { further: Vec::new(), ..responder.verdict.clone() };
        Ok((write_verdict(py, &alone)?, PyBytes::new(py, &responder.line)))
    };
    layers.iter().map(write).collect()
}
