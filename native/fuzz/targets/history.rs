//! Any line is an alert or damaged, and any body with a right checksum is a record of the spool or damaged.

#![no_main]

use garrison_core::history::ColumnType::{Hashes, Int32, Int64, LongText, Text, Texts, Time};
use garrison_core::history::{Column, ColumnType, HistoryWriter, Kind, Purpose};

const COLUMNS: [(ColumnType, &str); 7] = [
    (Time, "@timestamp"),
    (Int64, "event.sequence"),
    (Int32, "rule.level"),
    (Text, "agent.id agent.name log.file.path rule.id rule.description event.origin event.queue process.name"),
    (Text, "decoder.name decoder.parent host.hostname source.ip destination.ip source.user.name user.name file.path"),
    (Texts, "rule.groups threat.technique.id"),
    (Hashes, "related.hash"),
];

fn write(kind: Kind, long_texts: &str, line: &[u8]) -> usize {
    let to_column = |kind, name: &str| Column { name: name.into(), kind, members: vec![name.replace('@', "")] };
    let groups = COLUMNS.into_iter().chain([(LongText, long_texts)]);
    let columns: Vec<_> =
        groups.flat_map(|(kind, names)| names.split(' ').map(move |name| to_column(kind, name))).collect();
    let mut writer = HistoryWriter::new(std::io::sink(), kind, &columns, Purpose::Segment).unwrap();
    writer.add(line).unwrap();
    writer.finish().map(|written| written.records + written.damaged).unwrap()
}

libfuzzer_sys::fuzz_target!(|data: &[u8]| {
    let line: Vec<u8> = data.iter().map(|&byte| if byte == b'\n' { 0xFF } else { byte }).collect();
    assert_eq!(write(Kind::Alerts, "record", &[&line[..], b"\n"].concat()), 1);
    let head = b"#2 0 1 1 255 ";
    let checksum = format!("{:08x} ", crc32fast::hash(&[&line[..], head].concat()));
    assert_eq!(write(Kind::Events, "event.original fields", &[head, checksum.as_bytes(), &line, b"\n"].concat()), 1);
});
