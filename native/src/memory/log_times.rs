//! Compares the times that logs give themselves, to tell a burst from old lines that arrived together.
//!
//! They never decide whether a count fires, because an attacker may write them. Only `<min_speed>` heeds them, because
//! it would else report each batch of a cloud's logins. Times with a zone are compared across hosts. Times without one
//! are compared only with those of the same sender, host and format. A log without a readable time is left out.
//! Source: docs/decisions/054-late-events.md.

use std::collections::HashMap;

use crate::ecs::time::{OwnTime, read_header};
use crate::event::Event;

/// Logs and windows round their times to seconds, so a span may exceed a time frame by this much.
const TOLERANCE_S: i64 = 2;

/// The sender of times that can be compared, with the host and the format of a header; None for universal time.
type Clock<'a> = Option<(&'a [u8], Option<(&'a [u8], usize)>)>;

/// A log that a rule counts. `time` is the result of `Products::find_time`; without it, the log's header counts.
#[derive(Debug, Clone, Copy)]
pub struct CountedLog<'a> {
    pub sender: &'a [u8],
    pub log: &'a [u8],
    pub time: Option<OwnTime>,
}

impl<'a> CountedLog<'a> {
    pub fn new(event: &'a Event, time: Option<OwnTime>) -> Self {
        Self { sender: event.sender_id(), log: &event.full_log, time }
    }

    /// Return the log's clock, and its time on that clock in seconds since 1970.
    fn read_clock(self, received_at: f64) -> Option<(Clock<'a>, i64)> {
        let (time, header) = match self.time {
            Some(time) => (time, None),
            None => read_header(self.log, received_at as i64).map(|(time, host, form)| (time, Some((host, form))))?,
        };
        Some(((!time.has_zone).then_some((self.sender, header)), time.ms.div_euclid(1_000)))
    }

    /// Return the seconds between the own times of two logs; None if they cannot be compared.
    pub fn measure_gap_s(self, other: Self, received_at: f64) -> Option<i64> {
        let (clock, second) = self.read_clock(received_at)?;
        let (other_clock, other_second) = other.read_clock(received_at)?;
        (clock == other_clock).then_some((second - other_second).abs())
    }
}

/// Return the seconds that the own times of these logs span; 0 if they fit into `timeframe_s`.
pub fn find_excess_span<'a>(logs: impl Iterator<Item = CountedLog<'a>>, timeframe_s: i64, received_at: f64) -> i64 {
    let mut spans: HashMap<Clock, (i64, i64)> = HashMap::new();
    for (clock, second) in logs.filter_map(|log| log.read_clock(received_at)) {
        let span = spans.entry(clock).or_insert((second, second));
        *span = (span.0.min(second), span.1.max(second));
    }
    spans
        .values()
        .map(|(first, last)| last - first)
        .max()
        .filter(|&span_s| span_s > timeframe_s + TOLERANCE_S)
        .unwrap_or(0)
}
