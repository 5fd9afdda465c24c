//! The earlier events that composite (frequency) rules count, in one small window for each search and key.
//!
//! ```text
//! key (agent, values of the `same_*` options)  ->  the newest events that a search can still need
//! ```
//!
//! An event enters only the windows of rules that count it. A search reads no more events than its rule's `frequency`,
//! so a window keeps no more. Other traffic therefore cannot push an event out before its `timeframe` ends. Wazuh
//! differs: all its rules and agents share one list of `memory_size` events.
//!
//! Events count by the time of their reading. After an outage each agent sends its backlog in turn, so a window across
//! agents sorts late events in, and keeps them until an event comes that is not late.
//! Source: docs/protocol/rules.md 5.1, 5.3 to 5.5; docs/decisions/054-late-events.md.

use std::collections::{HashMap, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering::Relaxed};

use bytes::Bytes;

use super::key::{Key, Part};
use super::log_times::find_excess_span;
use super::table::{Table, Terms, VALUE_BYTES, rate_count};
use super::{MAX_LATE_EVENTS, Value};
use crate::event::Event;
use crate::intel::places::Journey;
use crate::rules::counts::{Plan, Search, Values};
use crate::text::{detach, format_number};

/// The estimated overhead of a window, and of each event in it.
const WINDOW_BYTES: usize = 200;
const SIGHTING_BYTES: usize = 260;

/// An earlier event, which all windows that count it share. `at` is in whole seconds since 1970.
#[derive(Debug)]
pub struct Sighting {
    pub serial: i64,
    pub at: i64,
    pub sender: Bytes,
    pub log: Bytes,
    /// The level of the composite rule that has already counted the event.
    pub mark: AtomicI64,
    /// That of the event's own verdict.
    pub log_span_s: i64,
}

impl Sighting {
    pub fn new(event: &Event, serial: i64) -> Arc<Self> {
        let (at, sender, log) = (event.read_at() as i64, detach(event.sender_id()), detach(&event.full_log));
        Arc::new(Self {
            serial,
            at,
            sender,
            log,
            mark: event.counted.mark.into(),
            log_span_s: event.counted.log_span_s,
        })
    }
}

pub type Row = (Arc<Sighting>, Values);

/// The earlier events with one key, oldest first, each with its `different_*` values.
#[derive(Debug)]
pub struct Window {
    pub rows: VecDeque<Row>,
    /// The estimated memory in bytes.
    pub size: usize,
    /// The number of last rows that are in no checkpoint yet; None if the next one must hold the whole window.
    pub unsaved: Option<usize>,
}

fn measure_row((sighting, values): &Row) -> usize {
    SIGHTING_BYTES
        + sighting.log.len()
        + values.iter().map(|value| VALUE_BYTES + value.as_ref().map_or(0, Bytes::len)).sum::<usize>()
}

impl Window {
    pub fn new(key: &Key) -> Self {
        let measure_part = |part| VALUE_BYTES + if let Part::Text(text) = part { text.len() } else { 0 };
        let size = WINDOW_BYTES + key.list_parts().into_iter().map(measure_part).sum::<usize>();
        Self { rows: VecDeque::with_capacity(1), size, unsaved: None }
    }

    /// Return False if the rows have another number of values, as after a damaged or forged checkpoint.
    pub fn fits(&self, values: &Values) -> bool {
        self.rows.front().is_none_or(|(_, own)| own.len() == values.len())
    }

    /// Add the newest event.
    pub fn push(&mut self, row: Row) {
        self.size += measure_row(&row);
        self.rows.push_back(row);
        self.unsaved = self.unsaved.map(|count| count + 1);
    }

    pub fn remove(&mut self, index: usize) {
        self.size -= self.rows.remove(index).as_ref().map_or(0, measure_row);
    }

    /// Add the newest event, and drop those that no later event can count.
    fn append(&mut self, row: Row, plan: &Plan, search: &Search) {
        let is_distinct = search.is_distinct();
        while let Some(index) = is_distinct.then(|| self.rows.iter().position(|(_, values)| *values == row.1)).flatten()
        {
            self.remove(index);
            self.unsaved = None;
        }
        let earliest = row.0.at - plan.timeframe_s;
        let has_fixed_depth = is_distinct || row.1.is_empty() || search.min_speed_kmh.is_some();
        // The next event may repeat one of the distinct values.
        let depth = plan.depth + usize::from(is_distinct);
        self.push(row);
        while self.rows[0].0.at < earliest || (has_fixed_depth && self.rows.len() > depth) {
            self.remove(0);
        }
        if !has_fixed_depth && self.rows.len() % (2 * depth) == 0 {
            self.drop_uncountable(depth);
        }
    }

    /// Add a late event behind all that are not newer.
    fn insert_late(&mut self, row: Row, plan: &Plan, is_distinct: bool) {
        // One event stands for a tenth of the time frame, so that a busy value does not push the others out.
        let is_near =
            |(sighting, values): &Row| *values == row.1 && (sighting.at - row.0.at).abs() <= plan.timeframe_s / 10;
        if is_distinct && self.rows.iter().any(is_near) {
            return;
        }
        let index = self.rows.iter().rposition(|(sighting, _)| sighting.at <= row.0.at).map_or(0, |last| last + 1);
        (self.size, self.unsaved) = (self.size + measure_row(&row), None);
        self.rows.insert(index, row);
        while self.rows.len() > plan.depth + MAX_LATE_EVENTS {
            self.remove(0);
        }
    }

    /// Remove each event before which every search would find `depth` newer ones.
    ///
    /// With `different_*` options, a search counts only events that differ from the present one in all compared fields.
    /// At worst, it skips the newer events that have the most frequent other value of each field.
    fn drop_uncountable(&mut self, depth: usize) {
        let mut fields: Vec<ValueCounts> = self.rows[0].1.iter().map(|_| ValueCounts::default()).collect();
        let mut equals: HashMap<Values, usize> = HashMap::new();
        for row in std::mem::take(&mut self.rows).into_iter().rev() {
            let skipped: usize =
                fields.iter().zip(&row.1).map(|(counts, value)| counts.find_highest_other(value)).sum();
            let equal_count = equals.entry(row.1.clone()).or_default();
            if *equal_count >= depth || self.rows.len() >= depth + skipped {
                self.size -= measure_row(&row);
                continue;
            }
            *equal_count += 1;
            fields.iter_mut().zip(&row.1).for_each(|(counts, value)| counts.add(value));
            self.rows.push_front(row);
        }
    }

    /// Return the last of the first `end` events that count together with `event`, newest first.
    fn count_back(&self, end: usize, search: &Search, level: i64, event: &Event, own_values: &Values) -> Vec<&Row> {
        let at = event.read_at() as i64;
        let (mut counted, mut first, mut last) = (Vec::<&Row>::new(), at, at);
        for row @ (sighting, values) in self.rows.range(..end).rev() {
            // The facts of a node that was cut off stand behind newer ones. All must lie within one time frame.
            let is_near = (last - search.timeframe_s..=first + search.timeframe_s).contains(&sighting.at);
            if !is_near || own_values.iter().zip(values).any(|(own, other)| own.is_some() && own == other) {
                continue;
            }
            if search.min_speed_kmh.is_some_and(|speed_kmh| {
                find_journey(row, event, own_values)
                    .is_none_or(|(journey, took_s)| !journey.is_faster(speed_kmh, took_s))
            }) {
                continue;
            }
            if sighting.mark.load(Relaxed) >= level && !search.counts_alone {
                break;
            }
            if search.is_distinct() && counted.iter().any(|(_, other)| other == values) {
                continue;
            }
            counted.push(row);
            (first, last) = (first.min(sighting.at), last.max(sighting.at));
            if counted.len() > search.needed {
                break;
            }
        }
        counted
    }

    /// Return the earlier events that correlate with `event`, newest first.
    ///
    /// The search stops at an event that a rule of `level` or higher has already counted.
    fn find_correlated(&self, search: &Search, level: i64, event: &Event) -> Vec<&Row> {
        let (at, values) = (event.read_at() as i64, search.list_values(event));
        if !self.fits(&values) {
            return Vec::new();
        }
        if event.age_s == 0.0 || !search.crosses_agents {
            return self.count_back(self.rows.len(), search, level, event, &values);
        }
        // The time frame may end at a late event or after it. A rule that follows one match needs that match first.
        let mut end = self.rows.iter().filter(|(sighting, _)| sighting.at <= at).count();
        loop {
            let counted = self.count_back(end, search, level, event, &values);
            let has_next = self.rows.get(end).is_some_and(|(sighting, _)| sighting.at <= at + search.timeframe_s);
            if search.needed == 0 || counted.len() > search.needed || !has_next {
                return counted;
            }
            end += 1;
        }
    }
}

/// Return the way from an earlier event's place to that of `event`, and its seconds.
///
/// A collector delivers the logins of hours at once, so the logs' own times count if they lie further apart.
fn find_journey<'a>((earlier, values): &'a Row, event: &Event, own_values: &'a Values) -> Option<(Journey<'a>, i64)> {
    let logs = [(&earlier.sender[..], &earlier.log[..]), (&event.sender_id()[..], &event.full_log[..])];
    let took_s = (event.read_at() as i64 - earlier.at).abs().max(find_excess_span(logs.into_iter(), 0, event.at));
    Some((Journey::new(values.first()?.as_ref()?, own_values.first()?.as_ref()?)?, took_s))
}

/// Give an event on which a rule with `<min_speed>` fires the fields `travel.*`. Return the log of its origin.
pub fn describe_journey(table: &Table, plan: &Plan, search: &Search, level: i64, event: &mut Event) -> Option<Bytes> {
    let Value::Window(window) = table.get(&search.make_key(&plan.topic, event)?)? else { return None };
    let (row, values) = (*window.find_correlated(search, level, event).first()?, search.list_values(event));
    let (journey, took_s) = find_journey(row, event, &values)?;
    event.add_internal("travel.origin", detach(journey.origin));
    event.add_internal("travel.km", format_number(journey.distance_km.round()));
    event.add_internal("travel.minutes", format_number(took_s / 60));
    Some(row.0.log.clone())
}

/// Counts the values of one field, and knows the two highest counts.
#[derive(Debug, Default)]
struct ValueCounts {
    counts: HashMap<Bytes, usize>,
    leader: Option<Bytes>,
    first: usize,
    second: usize,
}

impl ValueCounts {
    fn add(&mut self, value: &Option<Bytes>) {
        let Some(count) = value.clone().map(|value| self.counts.entry(value).or_default()) else { return };
        *count += 1;
        if *value == self.leader {
            self.first = *count;
        } else if *count > self.first {
            (self.leader, self.first, self.second) = (value.clone(), *count, self.first);
        } else {
            self.second = self.second.max(*count);
        }
    }

    fn find_highest_other(&self, value: &Option<Bytes>) -> usize {
        if *value == self.leader { self.second } else { self.first }
    }
}

/// Add an event to its window of the plan.
pub fn add_event(table: &mut Table, plan: &Plan, search: &Search, event: &Event, sighting: &Arc<Sighting>) {
    let Some(key) = search.make_key(&plan.topic, event).filter(|_| !event.counted.completed.contains(&plan.topic))
    else {
        return;
    };
    let values: Values = search.list_values(event).iter().map(|value| value.as_deref().map(detach)).collect();
    let mut window = match table.take(&key) {
        Some(Value::Window(window)) if window.fits(&values) => window,
        _ => Window::new(&key),
    };
    if event.age_s != 0.0 && search.crosses_agents {
        window.insert_late((sighting.clone(), values), plan, search.is_distinct());
    } else {
        window.append((sighting.clone(), values), plan, search);
    }
    let (expires_at, worth) = (event.at + plan.timeframe_s as f64 + 1.0, rate_count(window.rows.len(), plan.depth));
    let terms = Terms { sender: &sighting.sender, size: window.size, at: event.at, expires_at, worth };
    table.put(&key, Value::Window(window), terms);
}

/// Return the earlier events that a composite rule counts for `event`, newest first, up to the number that fires it.
pub fn list_counted(table: &Table, plan: &Plan, search: &Search, level: i64, event: &Event) -> Vec<Arc<Sighting>> {
    let Some(Value::Window(window)) = search.make_key(&plan.topic, event).and_then(|key| table.get(&key)) else {
        return Vec::new();
    };
    window.find_correlated(search, level, event).into_iter().map(|(sighting, _)| sighting.clone()).collect()
}

/// Note that a rule of `level` has fired on `event`, so that its next count begins after the `counted` events.
///
/// The newest of them and the event get a mark. A rule that counts alone empties its window instead.
pub fn end_count(
    table: &mut Table,
    plan: &Plan,
    search: &Search,
    level: i64,
    event: &mut Event,
    counted: &[Arc<Sighting>],
) {
    let span_s = match counted {
        // A rule that follows one match takes over that match's span.
        [only, ..] if search.needed == 0 && only.log_span_s != 0 => only.log_span_s,
        _ => {
            let logs = counted.iter().map(|sighting| (&sighting.sender[..], &sighting.log[..]));
            find_excess_span(logs.chain([(&event.sender_id()[..], &event.full_log[..])]), search.timeframe_s, event.at)
        }
    };
    event.counted.log_span_s = event.counted.log_span_s.max(span_s);
    let Some(key) = search.make_key(&plan.topic, event) else { return };
    if !search.counts_alone {
        event.counted.mark = level;
        // A later event may sort in among late ones.
        let marked = if event.age_s == 0.0 { 1 } else { counted.len() };
        counted
            .iter()
            .take(marked)
            .filter(|_| search.needed > 0)
            .for_each(|sighting| sighting.mark.store(level, Relaxed));
        // Also without a new mark, only a checkpoint tells the next node that this event has fired.
        if let Some(Value::Window(window)) = table.get_entry(&key).map(|entry| &mut entry.value) {
            window.unsaved = None;
        }
        table.mark_changed(&key);
    } else if search.needed > 0 {
        event.counted.completed.push(plan.topic.clone());
        table.remove(&key);
    }
}
