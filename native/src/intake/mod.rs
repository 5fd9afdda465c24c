//! Turns the bytes that agents send into arrivals.
//!
//! ```text
//! sockets ─▶ reader ─▶ frames ─▶ channel ─▶ envelope ─▶ messages ─▶ arrivals ─▶ recent
//!               └▶ the records of the write-ahead log
//! ```
//!
//! The core takes only the ordinary way: the valid events and repeated keepalives of a bound agent. A channel stops before
//! any other envelope, and Python's session decides about it. Source: docs/protocol/agent-channel.md.

pub mod channel;
pub mod frames;
pub mod messages;
pub mod reader;
pub mod recent;
pub mod tables;
pub mod wal;
