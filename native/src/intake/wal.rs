//! Encodes the records of the write-ahead log. `ingest/wal.py` has their format, and keeps the files.

use crate::packer::Packer;

const HEADER_BYTES: usize = 8;

/// Append the record of one read to `out`. If `is_sealed`, the messages are envelopes, and `source` is an agent's id.
pub fn append_record(out: &mut Packer, is_sealed: bool, source: &str, at: f64, messages: &[impl AsRef<[u8]>]) {
    let start = out.0.len();
    out.raw(&[0; HEADER_BYTES]).array(4).flag(is_sealed).string(source).float(at).array(messages.len());
    for message in messages {
        out.bytes(message.as_ref());
    }
    let (header, body) = out.0[start..].split_at_mut(HEADER_BYTES);
    header[..4].copy_from_slice(&(body.len() as u32).to_le_bytes());
    header[4..].copy_from_slice(&crc32fast::hash(body).to_le_bytes());
}
