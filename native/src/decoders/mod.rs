//! Turns a raw event into a decoded one.
//!
//! ```text
//! arrival ─▶ cut the header ─▶ a module's decoder, by the queue
//!                           └▶ XML decoders ─▶ again on the log inside an envelope, or behind another form of header
//! ```
//!
//! Source: docs/protocol/decoding.md 1, 2; docs/protocol/alerts.md 7.

pub mod audit;
pub mod containers;
mod devices;
pub mod header;
pub mod header_forms;
pub mod laurel;
pub mod plugins;
pub mod tree;
pub mod windows;
mod windows_audit;
pub mod windows_values;
pub mod windows_xml;

use std::sync::{Arc, LazyLock};

use bstr::ByteSlice;
use bytes::Bytes;

use crate::event::{Arrival, DecoderInfo, Event, LOCAL_AGENT, SYSLOG, queue};
use crate::json::{self, Json};
use crate::patterns::literal::PreparedLog;
use crate::patterns::work_limit::WorkLimit;
use crate::roster::Roster;
use crate::text::{constant, cut_from, format_number, has_at, replace_nuls};
use containers::{DOCKER_START, add_container_fields, parse_cri_line};
use plugins::{JsonOptions, Plugin, decode_json};
use tree::{Attempt, Decoder, DecoderTry, Forest, RootCache};

/// An event that no rule has seen yet. `decoder` is None for the event of a module.
#[derive(Debug, Clone)]
pub struct Decoded {
    pub arrival: Arrival,
    pub event: Arc<Event>,
    pub decoder: Option<Arc<Decoder>>,
    /// True if a pattern's search was stopped at a limit.
    pub is_cut_short: bool,
}

impl Decoded {
    /// Return a finished event, with the fields that tell what it has lost.
    pub fn new(arrival: Arrival, mut event: Event, decoder: Option<Arc<Decoder>>) -> Self {
        if event.replaced > 0 && event.queue != queue::ARCHIVED_ONLY {
            event.add_internal("replaced_characters", format_number(event.replaced));
        }
        if event.lacks_fields {
            event.add_internal("dropped_fields", constant("true"));
        }
        Self { arrival, event: Arc::new(event), decoder, is_cut_short: false }
    }
}

/// The reason why a message is no event.
#[derive(Debug)]
pub enum NoEvent {
    NotForRules,
    /// A module's decoder cannot read the message from this location.
    Refused(Bytes, String),
}

/// Keeps the last log prepared, because the decoders and the rules of each layer read the same one in turn.
#[derive(Debug, Default)]
pub struct LogCache(Option<Arc<PreparedLog>>);

impl LogCache {
    pub fn prepare(&mut self, log: &Bytes) -> Arc<PreparedLog> {
        self.0.take_if(|last| !std::ptr::eq(&last.text[..], &log[..]));
        self.0.get_or_insert_with(|| Arc::new(PreparedLog::new(log.clone()))).clone()
    }
}

/// Decodes events with the decoders of one layer.
#[derive(Debug)]
pub struct Decoding<'a> {
    pub decoders: &'a [Arc<Decoder>],
    pub forest: &'a Forest,
    /// This machine's name up to the first dot.
    pub short_name: &'a Bytes,
    pub roster: &'a Roster,
    /// False for a ruleset that reads only the headers which Wazuh 4.x reads.
    pub reads_more_headers: bool,
    pub joins_windows_names: bool,
    pub uses_screens: bool,
    pub roots: &'a mut RootCache,
    pub logs: &'a mut LogCache,
    pub limit: &'a mut WorkLimit,
    pub trace: Option<&'a mut Vec<DecoderTry>>,
}

impl<'a> Decoding<'a> {
    /// Return the decoded event. The caller decodes the queues `PYTHON_MODULES` itself.
    pub fn decode(&mut self, arrival: &Arrival) -> Result<Decoded, NoEvent> {
        self.decode_message(arrival, &arrival.message, true)
    }

    /// Return the event with its header cut off but without fields, and the header's `follows_byte`.
    pub fn build_event(&self, arrival: &Arrival, message: &Bytes) -> Result<(Event, bool), NoEvent> {
        let (message, replaced) = replace_nuls(message.clone());
        let header = header::split_header(&message);
        let mut event = Event {
            at: arrival.at,
            age_s: arrival.age_s,
            queue: arrival.queue,
            agent_id: LOCAL_AGENT,
            location: arrival.location.clone(),
            header_host: header_forms::find_real_host(&message, &header),
            full_log: message,
            size: header.log.len(),
            log: header.log,
            timestamp: header.timestamp,
            program_name: header.program_name,
            category: SYSLOG,
            replaced,
            ..Event::default()
        };
        let origin = &arrival.location;
        if origin.starts_with(b"[") {
            let end = origin.find_byte(b']').ok_or(NoEvent::NotForRules)?;
            (event.agent_id, event.location) = (origin.slice(1..end), cut_from(origin, end + 2));
            let name_end = event.location.find_byte(b')').filter(|_| event.location.starts_with(b"("));
            event.hostname = name_end.map(|end| event.location.slice(1..end)).unwrap_or_default();
        } else if let Some(host) = header.hostname {
            event.hostname = host;
        } else if arrival.queue == queue::NETWORK {
            event.hostname = if self.reads_more_headers { origin } else { self.short_name }.clone();
            event.header_host = event.timestamp.as_ref().map(|_| origin.clone());
        } else {
            event.hostname = self.short_name.clone();
        }
        event.profile = self.roster.find(&event.agent_id);
        Ok((event, header.follows_byte))
    }

    fn decode_message(&mut self, arrival: &Arrival, message: &Bytes, may_unwrap: bool) -> Result<Decoded, NoEvent> {
        if queue::NOT_FOR_RULES.contains(&arrival.queue) {
            return Err(NoEvent::NotForRules);
        }
        let (mut event, follows_byte) = self.build_event(arrival, message)?;
        if queue::is_module(arrival.queue) {
            decode_module(&mut event, self.joins_windows_names)
                .map_err(|reason| NoEvent::Refused(event.location.clone(), reason))?;
        }
        if queue::is_module(arrival.queue) || arrival.queue == queue::ARCHIVED_ONLY {
            return Ok(Decoded::new(arrival.clone(), event, None));
        }
        let mut decoder = self.run_decoders(&mut event, follows_byte);
        let is_doubtful =
            !is_envelope(decoder) && self.reads_more_headers && has_doubtful_header(&event, decoder.is_some());
        if is_doubtful {
            let line = (may_unwrap && has_at(&event.full_log, 10, "T")).then(|| parse_cri_line(message)).flatten();
            match line {
                // The site has written its decoder for the line as it is.
                Some((_, is_partial)) if decoder.is_some_and(|decoder| decoder.is_site_decoder) => {
                    add_container_fields(&mut event, is_partial);
                }
                Some((text, is_partial)) => {
                    let mut decoded = self.decode_message(arrival, &text, false)?;
                    let inner = Arc::make_mut(&mut decoded.event);
                    add_container_fields(inner, is_partial);
                    inner.full_log = event.full_log;
                    return Ok(decoded);
                }
                None => {}
            }
            decoder = self.read_other_header(&mut event, decoder);
        }
        let has_envelope = is_envelope(decoder);
        if has_envelope {
            // The inner log may be one more envelope, such as an event of laurel inside an entry of the journal.
            let mut inner = (0..2).map_while(|_| self.run_decoders(&mut event, true));
            decoder = inner.find(|inner| !is_envelope(Some(inner))).or(decoder);
        }
        if (has_envelope || is_doubtful) && event.full_log.starts_with(DOCKER_START) {
            add_container_fields(&mut event, false);
        }
        Ok(Decoded::new(arrival.clone(), event, decoder.cloned()))
    }

    fn run_decoders(&mut self, event: &mut Event, follows_byte: bool) -> Option<&'a Arc<Decoder>> {
        let attempt = Attempt {
            decoders: self.decoders,
            log: &self.logs.prepare(&event.log),
            follows_byte,
            uses_screens: self.uses_screens,
            limit: self.limit,
            trace: self.trace.as_deref_mut(),
            left_over: Vec::new(),
        };
        let number = attempt.decode(event, self.forest, self.roots)?.number;
        Some(&self.decoders[number])
    }

    /// Take the host and the program from a header that `split_header` has misread, and return the event's decoder.
    ///
    /// A decoder that has matched keeps the log as it is, because it expects that form.
    fn read_other_header(&mut self, event: &mut Event, decoder: Option<&'a Arc<Decoder>>) -> Option<&'a Arc<Decoder>> {
        let header = header_forms::parse_header(&event.full_log, decoder.is_none());
        let Some(header) = header.filter(|header| decoder.is_none() || header.follows_byte) else { return decoder };
        let is_known = header.program_name == event.program_name && header.log == event.log;
        (event.timestamp, event.program_name) = (header.timestamp, header.program_name);
        event.header_host = header.hostname.or_else(|| (event.queue == queue::NETWORK).then(|| event.location.clone()));
        if event.agent_id == LOCAL_AGENT {
            event.hostname =
                event.header_host.as_ref().filter(|host| !host.is_empty()).unwrap_or(self.short_name).clone();
        }
        if decoder.is_some() || is_known {
            return decoder;
        }
        (event.size, event.log) = (header.log.len(), header.log);
        self.run_decoders(event, header.follows_byte)
    }
}

fn is_envelope(decoder: Option<&Arc<Decoder>>) -> bool {
    decoder.is_some_and(|decoder| decoder.plugin == Some(Plugin::Envelope))
}

/// Return False if `split_header` has surely read one of the two standard forms of syslog.
///
/// Two kinds of messages give a false program. `relay 2026-12-18T15:02:53Z host su: ...` gives a part of a second time.
/// `host CEF:0|...` gives the name of the format, which counts only if a decoder has matched.
fn has_doubtful_header(event: &Event, has_decoder: bool) -> bool {
    let (Some(program), Some(&first)) = (&event.program_name, event.full_log.first()) else { return true };
    match &event.timestamp {
        _ if has_decoder && first >= b'A' => false,
        None => true,
        _ if !has_decoder && header_forms::is_format_name(program) => true,
        _ if first.is_ascii_uppercase() => program.first().is_some_and(u8::is_ascii_digit),
        Some(time) => !matches!(time[..], [.., b'+' | b'-', _, _, _, _, _]) || time.contains(&b' '),
    }
}

static MODULE_DECODERS: LazyLock<[Arc<DecoderInfo>; 3]> = LazyLock::new(|| {
    ["windows_eventchannel", "ciscat", "garrison-audit"]
        .map(|name| Arc::new(DecoderInfo { name: constant(name), ..DecoderInfo::default() }))
});

/// Decode an event of Windows, of CIS-CAT or of the node's own audit. The error says why the message is no event.
fn decode_module(event: &mut Event, joins_windows_names: bool) -> Result<(), String> {
    let [windows, ciscat, audit] = &*MODULE_DECODERS;
    let info = match event.queue {
        queue::WINDOWS => {
            let message = parse_object(event)?;
            windows::decode(event, &message, joins_windows_names)?;
            windows
        }
        queue::CISCAT => {
            let source = event.location.rsplit_str("->").next().unwrap_or_default();
            if source != b"wodle_cis-cat" {
                return Err("not from the CIS-CAT module".into());
            }
            parse_object(&mut event.clone())?.get("type").and_then(Json::as_text).ok_or("no type")?;
            decode_json(event, &event.log.clone(), JsonOptions::default());
            ciscat
        }
        queue::AUDIT if event.agent_id == LOCAL_AGENT => {
            decode_json(event, &event.full_log.clone(), JsonOptions::default());
            audit
        }
        queue::AUDIT => return Err("only a node makes audit events".into()),
        _ => return Err("its module has not decoded it".into()),
    };
    (event.decoder, event.category) = (Some(info.clone()), constant("ossec"));
    Ok(())
}

fn parse_object(event: &mut Event) -> Result<Json, String> {
    let parsed = json::parse(&event.log).map_err(|error| format!("invalid JSON: {}", error.reason))?;
    event.replaced += parsed.replaced;
    Some(parsed.value).filter(|value| matches!(value, Json::Object(_))).ok_or_else(|| "not a JSON object".into())
}
