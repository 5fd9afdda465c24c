//! The rule option `<success_group>`, which finds the accounts whose password a spray has guessed.
//!
//! The window has one row for each user: the name and a state. A right password ends the user's failures, and only a
//! run of failures at a shared address takes it back. The rule enters each event while it tests it,
//! because only its parent tells the outcome. Source: docs/writing-rules.md.

use std::sync::Arc;

use bytes::Bytes;

use super::Value;
use super::table::{Table, Terms, rate_count};
use super::windows::{Row, Sighting, Window};
use crate::event::{Event, LOCAL_AGENT, Static};
use crate::rules::counts::{Plan, Search};
use crate::text::{constant, detach};

/// Users that a window keeps beyond the rule's `frequency`. The oldest one goes first.
const MAX_FURTHER_USERS: usize = 27;
/// Failures are typing errors only if this many users of the source knew their passwords.
const MIN_COLLEAGUES: usize = 2;
/// Each source of a login has a window. A full memory drops those without a sign of a spray before any count.
const ORDINARY_WORTH: f64 = 0.05;

/// Only a longer pause separates ordinary logins from a run of failures. It must also be longer than the run.
const MIN_PAUSE_S: i64 = 60;

/// The states of a user. Checkpoints store these texts.
const FAILED_ONCE: &str = "1";
const FAILED_TWICE: &str = "2";
const FAILED_OFTEN: &str = "3";
const PASSED: &str = "passed";
const PASSED_THEN_FAILED: &str = "passed 1";
const REPORTED: &str = "reported";

fn get_user(row: &Row) -> &[u8] {
    row.1[0].as_deref().unwrap_or_default()
}

fn get_state(row: &Row) -> &str {
    row.1[1].as_deref().and_then(|state| std::str::from_utf8(state).ok()).unwrap_or_default()
}

fn has_failed(row: &Row) -> bool {
    matches!(get_state(row), FAILED_ONCE | FAILED_TWICE | FAILED_OFTEN)
}

fn is_unreported(row: &Row) -> bool {
    matches!(get_state(row), PASSED | PASSED_THEN_FAILED)
}

/// Forget the ordinary logins of a shared address if `frequency` of its last `frequency` + 1 users have just failed.
///
/// Those logins would outnumber the spray at first, and pass for its successes later.
fn forget_logins_before_run(window: &mut Window, frequency: usize, at: i64) {
    let is_refused = |row: &Row| has_failed(row) || get_state(row) == PASSED_THEN_FAILED;
    let (count, passed) = (window.rows.len(), window.rows.iter().filter(|row| !has_failed(row)).count());
    let start = count.saturating_sub(frequency + 1);
    if passed < frequency.max(count - passed)
        || window.rows.range(start..).filter(|row| is_refused(row)).count() < frequency
    {
        return;
    }
    let failures = window.rows.range(start..).filter(|row| has_failed(row));
    let mut next_at = failures.map(|row| row.0.at).min().unwrap_or(at);
    let pause_s = MIN_PAUSE_S.max(at.saturating_sub(next_at));
    let precedes_pause = |row: &Row| {
        get_state(row) != PASSED_THEN_FAILED
            && std::mem::replace(&mut next_at, row.0.at).saturating_sub(row.0.at) > pause_s
    };
    let last_ordinary = window.rows.range(..=start).rposition(precedes_pause);
    for index in 0..count {
        let mut row = window.rows[0].clone();
        window.remove(0);
        if get_state(&row) == PASSED_THEN_FAILED {
            row.1[1] = Some(constant(FAILED_ONCE));
        }
        if has_failed(&row) || last_ordinary.is_none_or(|last| index > last) {
            window.push(row);
        }
    }
}

/// Enter the event. If the rule fires, give the event the guessed account and return the earlier events, newest first.
pub fn count_attempt(
    table: &mut Table,
    plan: &Plan,
    search: &Search,
    event: &mut Arc<Event>,
    is_success: bool,
) -> Option<Vec<Arc<Sighting>>> {
    if search.crosses_agents && event.agent_id == LOCAL_AGENT && event.is_from_network() {
        return None; // a rule without `<global_frequency/>` counts all these senders together
    }
    let (key, user) = (search.make_key(&plan.topic, event)?, detach(&search.list_values(event).pop()??));
    let frequency = search.needed + 2;
    let mut window = match table.take(&key) {
        Some(Value::Window(window)) if window.rows.iter().all(|row| row.1.len() == 2) => window,
        _ => Window::new(&key),
    };
    while let Some(index) =
        window.rows.iter().position(|row| row.0.at.abs_diff(event.read_at() as i64) > search.timeframe_s.unsigned_abs())
    {
        window.remove(index);
    }
    let known = window.rows.iter().position(|row| get_user(row).eq_ignore_ascii_case(&user));
    let before = known.map(|index| get_state(&window.rows[index]));
    let is_first_error = !is_success && matches!(before, None | Some(FAILED_ONCE | PASSED));
    let state = match before {
        Some(REPORTED) => REPORTED,
        _ if is_success => PASSED,
        Some(PASSED | PASSED_THEN_FAILED) => PASSED_THEN_FAILED,
        Some(FAILED_ONCE) => FAILED_TWICE,
        Some(_) => FAILED_OFTEN,
        None => FAILED_ONCE,
    };
    let serial = table.next_serial();
    let mut sighting = match known {
        // A failure does not renew an old success.
        Some(index) if !is_success && !has_failed(&window.rows[index]) => window.rows[index].0.clone(),
        _ => Sighting::new(event, serial),
    };
    if let Some(index) = known.or((window.rows.len() >= frequency + MAX_FURTHER_USERS).then_some(0)) {
        window.remove(index);
    }
    // Most sources never fail, and the logs of their logins would fill the memory.
    if is_success && !window.rows.iter().any(has_failed) {
        Arc::get_mut(&mut sighting).expect("the sighting is new").log = Bytes::new();
    }
    window.push((sighting, vec![Some(user), Some(constant(state))]));
    forget_logins_before_run(&mut window, frequency, event.read_at() as i64);

    let failed = window.rows.iter().filter(|row| has_failed(row)).count();
    let passed = window.rows.len() - failed;
    // A count across agents leaves an account to the count of its own sender, if that is complete.
    let count_beside =
        |own: &Row| window.rows.iter().filter(|row| has_failed(row) && row.0.sender == own.0.sender).count();
    let is_due = |row: &Row| is_unreported(row) && !(search.crosses_agents && count_beside(row) >= frequency);
    let guessed = (failed >= frequency && failed > passed).then(|| window.rows.iter().rposition(is_due)).flatten();
    let earlier = guessed.map(|index| {
        let users = bstr::join(", ", window.rows.iter().rev().filter(|row| is_unreported(row)).map(get_user));
        let event = Arc::make_mut(event);
        event.set_static(Static::Dstuser, detach(get_user(&window.rows[index])));
        event.add_internal("spray.users", users.into());
        let (sighting, values) = window.rows[index].clone();
        window.remove(index);
        window.push((sighting, vec![values[0].clone(), Some(constant(REPORTED))]));
        let sightings = window.rows.iter().rev().map(|row| row.0.clone());
        sightings.filter(|sighting| sighting.serial != serial && !sighting.log.is_empty()).collect()
    });
    let is_office = !search.crosses_agents && failed < frequency && passed >= MIN_COLLEAGUES;
    if is_office && is_first_error && window.rows.iter().all(|row| get_state(row) != FAILED_OFTEN) {
        Arc::make_mut(event).add_internal("spray.excuse", constant("typing"));
    }
    window.unsaved = None;
    let expires_at = event.at + search.timeframe_s as f64 + 1.0;
    let worth = if failed > 1 { rate_count(failed, frequency) } else { ORDINARY_WORTH };
    let terms = Terms { sender: event.sender_id(), size: window.size, at: event.at, expires_at, worth };
    table.put(&key, Value::Window(window), terms);
    earlier
}
