//! Reads the ready sockets of many agents in one round.
//!
//! Invariants:
//! * Each envelope of a round is in its `records`, which Python writes before any of its events is analyzed.
//! * A round is bounded in frames and bytes. Its sockets share the bytes equally, and the unread ones come first next.

use std::collections::HashMap;
use std::io::ErrorKind;
use std::sync::{Arc, Mutex};

use super::channel::{Amount, Channel};
use super::wal::append_record;
use crate::event::Arrival;
use crate::failure::{catch, lock};
use crate::packer::Packer;
use crate::system::read_descriptor;

/// No further socket is read beyond these frames or bytes. Their analysis takes some tens of milliseconds.
const MAX_ROUND_FRAMES: usize = 1_024;
const MAX_ROUND_BYTES: usize = 1 << 20;
/// No further channel is opened beyond these events or bytes. Python gives it a later turn.
const MAX_OPENED: Amount = Amount { count: 4_096, bytes: 4 << 20 };
const MIN_READ_BYTES: usize = 8 << 10;
const MAX_READ_BYTES: usize = 256 << 10;
/// A further thread is worth its start for this many envelopes.
const FRAMES_PER_THREAD: usize = 256;

pub type Descriptor = i32;
pub type SharedChannel = Arc<Mutex<Channel>>;

#[derive(Default)]
pub struct Round {
    pub arrivals: Vec<Arrival>,
    pub records: Packer,
    /// The number of ready sockets that had their turn.
    pub turns: usize,
    /// True if a limit may have left data in one of them.
    pub has_more: bool,
    /// The sockets that had data.
    pub senders: Vec<Descriptor>,
    /// Those of them that need Python: for an envelope, a receipt, or their budget.
    pub stopped: Vec<Descriptor>,
    /// Those that have repeated their keepalive, which can wait a moment for its answer.
    pub alive: Vec<Descriptor>,
    /// The connections that have ended or failed.
    pub ended: Vec<Descriptor>,
}

pub struct Reader {
    pub channels: HashMap<Descriptor, SharedChannel>,
    /// A channel stops for its budget at this amount.
    max_unbilled: Amount,
    max_threads: usize,
    buffer: Vec<u8>,
}

impl Reader {
    pub fn new(max_unbilled: Amount, max_threads: usize) -> Self {
        Self { channels: HashMap::new(), max_unbilled, max_threads, buffer: vec![0; MAX_READ_BYTES] }
    }

    /// Read the first of the `ready` sockets once. `now` is monotonic, and `at` is the Unix time.
    pub fn read(&mut self, ready: &[Descriptor], now: f64, at: f64) -> Round {
        let mut round = Round::default();
        let frame_count = self.read_frames(ready, at, &mut round);
        let channels: Vec<&SharedChannel> = round.senders.iter().map(|sender| &self.channels[sender]).collect();
        round.arrivals = open_in_threads(&channels, (frame_count / FRAMES_PER_THREAD).min(self.max_threads), now, at);
        for (&sender, channel) in round.senders.iter().zip(channels) {
            let channel = lock(channel);
            round.stopped.extend(self.needs_python(&channel).then_some(sender));
            round.alive.extend((channel.keepalive_repeats > 0).then_some(sender));
        }
        round
    }

    fn read_frames(&mut self, ready: &[Descriptor], at: f64, round: &mut Round) -> usize {
        let buffer = &mut self.buffer[..(MAX_ROUND_BYTES / ready.len().max(1)).clamp(MIN_READ_BYTES, MAX_READ_BYTES)];
        let mut total = Amount::default();
        for &descriptor in ready {
            if total.count >= MAX_ROUND_FRAMES || total.bytes >= MAX_ROUND_BYTES {
                break;
            }
            round.turns += 1;
            let Some(channel) = self.channels.get(&descriptor) else { continue };
            match read_descriptor(descriptor, buffer) {
                Err(error) if matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::Interrupted) => {}
                // A reset or a timeout ends the connection like an orderly close.
                Ok(0) | Err(_) => round.ended.push(descriptor),
                Ok(size) => {
                    let mut channel = lock(channel);
                    let envelopes = channel.frames.feed(&buffer[..size]);
                    if !envelopes.is_empty() {
                        append_record(&mut round.records, true, &channel.sender.id, at, &envelopes);
                    }
                    total = Amount { count: total.count + envelopes.len(), bytes: total.bytes + size };
                    channel.backlog.extend(envelopes);
                    round.senders.push(descriptor);
                    round.has_more |= size == buffer.len();
                }
            }
        }
        total.count
    }

    fn needs_python(&self, channel: &Channel) -> bool {
        !channel.backlog.is_empty()
            || channel.frames.is_broken
            || channel.keepalive_repeats > 1
            || channel.last_number.is_some()
            || channel.unbilled.count >= self.max_unbilled.count
            || channel.unbilled.bytes >= self.max_unbilled.bytes
    }
}

/// Return the events of the channels, in their order. The calling thread is one of `threads`.
fn open_in_threads(channels: &[&SharedChannel], threads: usize, now: f64, at: f64) -> Vec<Arrival> {
    let threads = threads.min(channels.len());
    if threads <= 1 {
        return open_channels(channels, 1, now, at);
    }
    let (own, others) = channels.split_at(channels.len().div_ceil(threads));
    std::thread::scope(|scope| {
        let open = |part| move || open_channels(part, threads, now, at);
        let start = |part| std::thread::Builder::new().spawn_scoped(scope, open(part)).map_err(|_| part);
        let started: Vec<_> = others.chunks(own.len()).map(start).collect();
        let mut arrivals = open(own)();
        for thread in started {
            arrivals.extend(match thread {
                Ok(thread) => thread.join().expect("each channel catches its panic"),
                Err(part) => open(part)(),
            });
        }
        arrivals
    })
}

/// Take one step of each channel, within one of `shares` equal parts of the round's limit.
fn open_channels(channels: &[&SharedChannel], shares: usize, now: f64, at: f64) -> Vec<Arrival> {
    let (mut arrivals, mut size_bytes) = (Vec::with_capacity(channels.len()), 0);
    for channel in channels {
        if arrivals.len() * shares >= MAX_OPENED.count || size_bytes * shares >= MAX_OPENED.bytes {
            break;
        }
        let mut channel = lock(channel);
        channel.step = Amount::default();
        // The envelope of a panic stays in the backlog. The session meets the fault again, and reports it.
        _ = catch(|| channel.read_events(now, at, &mut arrivals));
        size_bytes += channel.step.bytes;
    }
    arrivals
}
