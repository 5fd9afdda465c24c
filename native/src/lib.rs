//! The path of an event through a Garrison manager. Python compiles and decides; this core repeats.
//!
//! ```text
//! socket ─▶ intake ─▶ envelope ─▶ arrival
//! arrival ─▶ decoders ─▶ analyzer ─▶ verdicts ─▶ records ─▶ history, signals
//!               │       │   │   └ sigma, intel
//!           patterns  rules memory ─▶ sharing: waiting events and checkpoints
//! ```
//!
//! Only the module `python` knows Python, and only `system` has `unsafe`. All input is hostile: no recursion follows it
//! without a bound, and a panic costs one event. Source: docs/decisions/068-a-native-core.md.

pub mod analyzer;
pub mod calendar;
pub mod decoders;
pub mod envelope;
pub mod event;
pub mod failure;
pub mod history;
pub mod intake;
pub mod intel;
pub mod iso_time;
pub mod json;
pub mod json_scanner;
pub mod memory;
pub mod packer;
pub mod patterns;
#[cfg(feature = "python")]
mod python;
pub mod records;
pub mod roster;
pub mod rules;
pub mod sharing;
pub mod sigma;
pub mod signals;
pub mod system;
pub mod text;
pub mod verdict;
