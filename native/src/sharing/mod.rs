//! The core's part of one detection for the cluster: the events that wait, and the checkpoints of the memory.
//!
//! `garrison.correlation.session` drives it. Python keeps the facts, and talks to the other nodes.
//! Source: docs/decisions/052-one-detection-for-the-cluster.md.

pub mod checkpoint;
pub mod held;
pub mod scope_log;

/// The scope of the counts across agents, and that of a node which counts them without the master.
pub const SHARED: &str = "shared";
pub const ALONE: &str = "alone";
