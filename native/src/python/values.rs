//! Converts events and verdicts to the classes of `garrison.analysis.event`, and back.
//!
//! A conversion costs about as much as the analysis of an event. So the events of a node stay in the core, and only
//! the log test, facts and the alerts with a response come this way.

use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use pyo3::prelude::*;
use pyo3::sync::PyOnceLock;
use pyo3::types::{PyBytes, PyDict, PyTuple};

use super::intel::Enrichment;
use crate::analyzer::gate::Fact;
use crate::event::{Arrival, Counted, DecoderInfo, Event, Foreign, ForwardedAlert, Static};
use crate::text::detach;
use crate::verdict::{Layer, MitreMark, RuleInfo, SigmaMatch, Verdict};

pub type Object<'py> = Bound<'py, PyAny>;

/// Python's `bytes` as a text of the core.
#[derive(Clone)]
pub struct Text(pub Bytes);

impl FromPyObject<'_, '_> for Text {
    type Error = PyErr;

    fn extract(object: Borrowed<'_, '_, PyAny>) -> PyResult<Self> {
        Ok(Self(detach(object.cast::<PyBytes>()?.as_bytes())))
    }
}

impl<'py> IntoPyObject<'py> for Text {
    type Target = PyBytes;
    type Output = Bound<'py, PyBytes>;
    type Error = std::convert::Infallible;

    fn into_pyobject(self, py: Python<'py>) -> Result<Self::Output, Self::Error> {
        Ok(PyBytes::new(py, &self.0))
    }
}

impl FromPyObject<'_, '_> for Arrival {
    type Error = PyErr;

    fn extract(object: Borrowed<'_, '_, PyAny>) -> PyResult<Self> {
        let (queue, Text(location), Text(message), at, Text(id), age_s) = object.extract()?;
        Ok(Self { queue, location, message, at, id, age_s })
    }
}

/// Return a class of `garrison.analysis.event`.
fn get_class<'py>(py: Python<'py>, name: &str) -> PyResult<Object<'py>> {
    static MODULE: PyOnceLock<Py<PyModule>> = PyOnceLock::new();
    MODULE.get_or_try_init(py, || py.import("garrison.analysis.event").map(Bound::unbind))?.bind(py).getattr(name)
}

/// Call a class with keywords.
macro_rules! construct {
    ($py:ident, $class:literal, $($name:ident = $value:expr),* $(,)?) => {{
        let members = PyDict::new($py);
        $(members.set_item(pyo3::intern!($py, stringify!($name)), $value)?;)*
        get_class($py, $class)?.call((), Some(&members))
    }};
}

fn get<'py, T: FromPyObjectOwned<'py>>(object: &Object<'py>, name: &str) -> PyResult<T> {
    object.getattr(name)?.extract().map_err(Into::into)
}

fn get_text(object: &Object, name: &str) -> PyResult<Bytes> {
    Ok(get::<Text>(object, name)?.0)
}

fn get_optional_text(object: &Object, name: &str) -> PyResult<Option<Bytes>> {
    Ok(get::<Option<Text>>(object, name)?.map(|text| text.0))
}

fn get_texts(object: &Object, name: &str) -> PyResult<Vec<Bytes>> {
    Ok(get::<Vec<Text>>(object, name)?.into_iter().map(|text| text.0).collect())
}

fn get_optional<'py, T>(
    object: &Object<'py>,
    name: &str,
    read: impl FnOnce(&Object<'py>) -> PyResult<T>,
) -> PyResult<Option<T>> {
    get::<Option<Object>>(object, name)?.as_ref().map(read).transpose()
}

pub fn to_tuple<'py>(py: Python<'py>, texts: &[Bytes]) -> PyResult<Bound<'py, PyTuple>> {
    PyTuple::new(py, texts.iter().map(|text| &text[..]))
}

pub fn to_foreign(object: &Object) -> Foreign {
    Arc::new(object.clone().unbind())
}

pub fn from_foreign<'py>(py: Python<'py>, foreign: &Foreign) -> Option<Object<'py>> {
    foreign.downcast_ref::<Py<PyAny>>().map(|object| object.bind(py).clone())
}

pub fn write_arrival<'py>(py: Python<'py>, arrival: &Arrival) -> PyResult<Object<'py>> {
    let Arrival { queue, location, message, at, id, age_s } = arrival;
    get_class(py, "Arrival")?.call1((queue, &location[..], &message[..], at, &id[..], age_s))
}

fn write_decoder<'py>(py: Python<'py>, info: &DecoderInfo) -> PyResult<Object<'py>> {
    if let Some(twin) = info.twin.get().and_then(|twin| from_foreign(py, twin)) {
        return Ok(twin);
    }
    let (parent, comment) = (info.parent.as_deref(), info.fts_comment.as_deref());
    let twin = construct!(
        py,
        "DecoderInfo",
        name = &info.name[..],
        parent = parent,
        accumulates = info.accumulates,
        fts_comment = comment
    )?;
    _ = info.twin.set(to_foreign(&twin));
    Ok(twin)
}

fn read_decoder(info: &Object) -> PyResult<Arc<DecoderInfo>> {
    Ok(Arc::new(DecoderInfo {
        name: get_text(info, "name")?,
        parent: get_optional_text(info, "parent")?,
        accumulates: get(info, "accumulates")?,
        fts_comment: get_optional_text(info, "fts_comment")?,
        twin: to_foreign(info).into(),
    }))
}

pub fn write_event<'py>(py: Python<'py>, event: &Event) -> PyResult<Object<'py>> {
    let (statics, by_name, mut dynamic) = (PyDict::new(py), PyDict::new(py), Vec::new());
    for (field, value) in &event.statics {
        statics.set_item(field.name(), &value[..])?;
    }
    for (name, value) in &event.dynamic {
        let (lowered, value) = (PyBytes::new(py, &name.text.to_ascii_lowercase()), PyBytes::new(py, value));
        if !by_name.contains(&lowered)? {
            by_name.set_item(lowered, &value)?;
        }
        dynamic.push((&name.text[..], value));
    }
    let write_forwarded = |alert: &ForwardedAlert| {
        let (srcip, dstuser) = (alert.srcip.as_deref(), alert.dstuser.as_deref());
        construct!(
            py,
            "ForwardedAlert",
            rule_id = alert.rule_id,
            place = &alert.place[..],
            log = &alert.log[..],
            srcip = srcip,
            dstuser = dstuser
        )
    };
    construct!(
        py,
        "Event",
        at = event.at,
        age_s = event.age_s,
        queue = event.queue,
        agent_id = &event.agent_id[..],
        location = &event.location[..],
        hostname = &event.hostname[..],
        full_log = &event.full_log[..],
        log = &event.log[..],
        size = event.size,
        timestamp = event.timestamp.as_deref(),
        program_name = event.program_name.as_deref(),
        header_host = event.header_host.as_deref(),
        decoder = event.decoder.as_deref().map(|info| write_decoder(py, info)).transpose()?,
        category = String::from_utf8_lossy(&event.category),
        static = statics,
        dynamic = dynamic,
        by_name = by_name,
        extra = event.extra.as_ref().and_then(|extra| from_foreign(py, extra)),
        forwarded = event.forwarded.as_deref().map(write_forwarded).transpose()?,
        is_first_seen = event.is_first_seen,
        replaced = event.replaced,
        lacks_fields = event.lacks_fields,
        refusal = &event.refusal,
        dashed_names = to_tuple(py, &event.dashed_names)?,
        log_span_s = event.counted.log_span_s,
    )
}

/// A static field of an unknown name, which only another release can send, is left out.
pub fn read_event(event: &Object) -> PyResult<Event> {
    let mut statics = Vec::new();
    for (name, value) in event.getattr("static")?.cast::<PyDict>()? {
        statics.extend(Static::from_name(name.extract::<String>()?.as_bytes()).zip(Some(value.extract::<Text>()?.0)));
    }
    let read_forwarded = |alert: &Object| {
        let (rule_id, place, log) = (get(alert, "rule_id")?, get_text(alert, "place")?, get_text(alert, "log")?);
        let (srcip, dstuser) = (get_optional_text(alert, "srcip")?, get_optional_text(alert, "dstuser")?);
        Ok(Box::new(ForwardedAlert { rule_id, place, log, srcip, dstuser }))
    };
    Ok(Event {
        at: get(event, "at")?,
        age_s: get(event, "age_s")?,
        queue: get(event, "queue")?,
        agent_id: get_text(event, "agent_id")?,
        profile: None,
        location: get_text(event, "location")?,
        hostname: get_text(event, "hostname")?,
        full_log: get_text(event, "full_log")?,
        log: get_text(event, "log")?,
        size: get(event, "size")?,
        timestamp: get_optional_text(event, "timestamp")?,
        program_name: get_optional_text(event, "program_name")?,
        header_host: get_optional_text(event, "header_host")?,
        decoder: get_optional(event, "decoder", read_decoder)?,
        category: get::<String>(event, "category")?.into(),
        statics,
        dynamic: get::<Vec<(Text, Text)>>(event, "dynamic")?
            .into_iter()
            .map(|(name, value)| (name.0.into(), value.0))
            .collect(),
        extra: get_optional(event, "extra", |extra| Ok(to_foreign(extra)))?,
        forwarded: get_optional(event, "forwarded", read_forwarded)?,
        is_first_seen: get(event, "is_first_seen")?,
        replaced: get(event, "replaced")?,
        lacks_fields: get(event, "lacks_fields")?,
        refusal: get(event, "refusal")?,
        dashed_names: get_texts(event, "dashed_names")?,
        counted: Counted { log_span_s: get(event, "log_span_s")?, ..Counted::default() },
        enrichment: Default::default(),
    })
}

/// A rule of the ruleset is the compiler's own object. The merged Sigma rules of one event are a copy of the first.
pub fn write_rule<'py>(py: Python<'py>, info: &RuleInfo) -> PyResult<Object<'py>> {
    let twin = info.twin.get().and_then(|twin| from_foreign(py, twin)).expect("each rule has come from Python");
    if get_text(&twin, "groups")? == info.groups {
        return Ok(twin);
    }
    let write_match = |one: &SigmaMatch| {
        construct!(
            py,
            "SigmaMatch",
            id = one.id,
            level = one.level,
            title = &one.title,
            uuid = &one.uuid,
            author = &one.author
        )
    };
    let write_mitre = |mitre: &MitreMark| construct!(py, "MitreMark", ids = to_tuple(py, &mitre.ids)?);
    let changes = PyDict::new(py);
    changes.set_item("groups", &info.groups[..])?;
    changes.set_item("mitre", info.mitre.as_ref().map(write_mitre).transpose()?)?;
    changes
        .set_item("matches", PyTuple::new(py, info.matches.iter().map(write_match).collect::<PyResult<Vec<_>>>()?)?)?;
    py.import("dataclasses")?.call_method("replace", (twin,), Some(&changes))
}

fn read_rule(info: &Object) -> PyResult<Arc<RuleInfo>> {
    let read_mitre = |mitre: &Object| {
        let pairs =
            get::<Vec<(Text, Text)>>(mitre, "pairs")?.into_iter().map(|(tactic, technique)| (tactic.0, technique.0));
        Ok(MitreMark { ids: get_texts(mitre, "ids")?, pairs: pairs.collect() })
    };
    let read_match = |one: &Object| {
        let (title, uuid, author) = (get(one, "title")?, get(one, "uuid")?, get(one, "author")?);
        Ok(SigmaMatch { id: get(one, "id")?, level: get(one, "level")?, title, uuid, author })
    };
    Ok(Arc::new(RuleInfo {
        id: get(info, "id")?,
        level: get(info, "level")?,
        description: get_text(info, "description")?,
        groups: get_text(info, "groups")?,
        frequency: get(info, "frequency")?,
        is_logged: get(info, "is_logged")?,
        is_mailed: get(info, "is_mailed")?,
        shows_full_log: get(info, "shows_full_log")?,
        shows_counter: get(info, "shows_counter")?,
        cve: get_optional_text(info, "cve")?,
        info: get_optional_text(info, "info")?,
        mitre: get_optional(info, "mitre", read_mitre)?,
        matches: get::<Vec<Object>>(info, "matches")?.iter().map(read_match).collect::<PyResult<_>>()?,
        twin: OnceLock::from(to_foreign(info)),
    }))
}

pub fn write_verdict<'py>(py: Python<'py>, verdict: &Verdict) -> PyResult<Object<'py>> {
    write_layer(py, verdict, write_event(py, &verdict.event)?)
}

fn write_layer<'py>(py: Python<'py>, verdict: &Verdict, event: Object<'py>) -> PyResult<Object<'py>> {
    let write_further = |further: &Verdict| match Arc::ptr_eq(&further.event, &verdict.event) {
        true => write_layer(py, further, event.clone()),
        false => write_verdict(py, further),
    };
    construct!(
        py,
        "Verdict",
        further = PyTuple::new(py, verdict.further.iter().map(write_further).collect::<PyResult<Vec<_>>>()?)?,
        event = &event,
        rule = verdict.rule.as_deref().map(|info| write_rule(py, info)).transpose()?,
        description = &verdict.description[..],
        fired_times = verdict.fired_times,
        previous = to_tuple(py, &verdict.previous)?,
        previous_log = verdict.previous_log.as_deref(),
        is_recorded = verdict.is_recorded,
        is_alert = verdict.is_alert,
        is_mailed = verdict.is_mailed,
        layer = verdict.layer.name(),
        is_added = verdict.is_added,
        responds_by_id_only = verdict.responds_by_id_only,
        counted_senders = to_tuple(py, &verdict.counted_senders)?,
        correlation_key = &verdict.correlation_key[..],
        log_span_s = verdict.log_span_s,
        look_back = &verdict.look_back[..],
        former_customer = verdict.former_customer.as_deref(),
        enrichment = (!verdict.enrichment.is_empty()).then(|| Enrichment(verdict.enrichment.clone())),
    )
}

pub fn read_verdict(verdict: &Object) -> PyResult<Verdict> {
    let layer: String = get(verdict, "layer")?;
    Ok(Verdict {
        event: Arc::new(read_event(&verdict.getattr("event")?)?),
        rule: get_optional(verdict, "rule", read_rule)?,
        description: get_text(verdict, "description")?,
        fired_times: get(verdict, "fired_times")?,
        previous: get_texts(verdict, "previous")?,
        previous_log: get_optional_text(verdict, "previous_log")?,
        is_recorded: get(verdict, "is_recorded")?,
        is_alert: get(verdict, "is_alert")?,
        is_mailed: get(verdict, "is_mailed")?,
        further: get::<Vec<Object>>(verdict, "further")?.iter().map(read_verdict).collect::<PyResult<_>>()?,
        layer: [Layer::Starter, Layer::Sigma, Layer::Intel]
            .into_iter()
            .find(|known| known.name() == layer)
            .unwrap_or_default(),
        is_added: get(verdict, "is_added")?,
        responds_by_id_only: get(verdict, "responds_by_id_only")?,
        counted_senders: get_texts(verdict, "counted_senders")?,
        correlation_key: get_text(verdict, "correlation_key")?,
        log_span_s: get(verdict, "log_span_s")?,
        look_back: get_text(verdict, "look_back")?,
        former_customer: get_optional_text(verdict, "former_customer")?,
        fields_json: None,
        enrichment: get::<Option<Py<Enrichment>>>(verdict, "enrichment")?
            .map(|own| own.get().0.clone())
            .unwrap_or_default(),
    })
}

pub fn write_facts<'py>(py: Python<'py>, facts: &[Fact]) -> PyResult<Vec<Object<'py>>> {
    let write_fact = |fact: &Fact| {
        construct!(
            py,
            "Fact",
            event = write_event(py, &fact.event)?,
            reached = &fact.reached,
            matched = &fact.matched,
            is_for_sigma = fact.is_for_sigma,
            first_seen_line = fact.first_seen_line.as_deref(),
            is_answered = fact.is_answered,
        )
    };
    facts.iter().map(write_fact).collect()
}

/// Another node may name any number as a rule. One out of range becomes an id that no rule has.
pub fn read_fact(fact: &Object) -> PyResult<Fact> {
    let get_ids = |name| {
        PyResult::Ok(get::<Vec<Object>>(fact, name)?.iter().map(|id| id.extract().unwrap_or(u64::MAX)).collect())
    };
    Ok(Fact {
        event: Arc::new(read_event(&fact.getattr("event")?)?),
        reached: get_ids("reached")?,
        matched: get_ids("matched")?,
        is_for_sigma: get(fact, "is_for_sigma")?,
        first_seen_line: get_optional_text(fact, "first_seen_line")?,
        is_answered: get(fact, "is_answered")?,
    })
}
