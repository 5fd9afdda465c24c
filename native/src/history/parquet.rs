//! Writes Parquet files of integers, texts and lists of texts.
//!
//! ```text
//! PAR1 | row group: for each column, its dictionary page and its data pages | ... | footer | its length | PAR1
//! ```
//!
//! Each page is compressed as soon as it is full. So a row group needs little more memory than its compressed
//! size. Only the oldest encodings are used, which every reader knows. All columns are optional, as in the files that
//! DuckDB writes. Source: parquet.thrift and Encodings.md of Apache Parquet.

use std::io::{self, Write};

use indexmap::IndexSet;
use zstd_safe::{CCtx, CParameter};

use super::thrift::Thrift::{self, Binary, I32, I64, List, Struct, True};
use super::thrift::{Fields, write_varint};
use super::{CACHE_SLOTS, Column, ColumnType, Value, choose_slot};

const MAX_GROUP_ROWS: usize = 131_072;
/// A row group also ends when its compressed pages and its dictionaries take about this much memory.
const MAX_GROUP_BYTES: usize = 8 << 20;
/// The values in a page of numbers or of dictionary codes.
const PAGE_VALUES: usize = 16_384;
/// The memory of a dictionary's entry, beside its text.
const ENTRY_OVERHEAD_BYTES: usize = 48;

const MAGIC: &[u8] = b"PAR1";
const INT32: Thrift = I32(1);
const INT64: Thrift = I32(2);
const BYTE_ARRAY: Thrift = I32(6);
const PLAIN: Thrift = I32(0);
const RLE: Thrift = I32(3);
const RLE_DICTIONARY: Thrift = I32(8);
const OPTIONAL: Thrift = I32(1);
const REPEATED: Thrift = I32(2);
const DATA_PAGE: Thrift = I32(0);
const DICTIONARY_PAGE: Thrift = I32(2);
const ZSTD: Thrift = I32(6);
const CONVERTED_LIST: Thrift = I32(3);

/// The definition levels of a list. Other columns have 0 for a missing value, and else 1.
const NO_LIST: u8 = 0;
const EMPTY_LIST: u8 = 1;
const ELEMENT: u8 = 3;

impl ColumnType {
    fn is_list(self) -> bool {
        matches!(self, Self::Texts | Self::Hashes)
    }

    fn has_dictionary(self) -> bool {
        !matches!(self, Self::Time | Self::Int64 | Self::LongText)
    }

    /// Return the physical and the converted type.
    fn to_parquet(self) -> (Thrift, Thrift) {
        match self {
            Self::Time => (INT64, I32(10)),
            Self::Int64 => (INT64, I32(18)),
            Self::Int32 => (INT32, I32(17)),
            Self::Text | Self::LongText | Self::Texts | Self::Hashes => (BYTE_ARRAY, I32(0)),
        }
    }
}

#[derive(Debug)]
pub(super) struct ParquetWriter<W> {
    out: W,
    columns: Vec<ColumnWriter>,
    compressor: Compressor,
    /// The size of a page of long texts.
    page_bytes: usize,
    groups: Vec<Thrift>,
    offset: usize,
    rows: usize,
    group_rows: usize,
}

impl<W: Write> ParquetWriter<W> {
    pub fn new(mut out: W, columns: &[Column], page_bytes: usize, zstd_level: i32) -> io::Result<Self> {
        out.write_all(MAGIC)?;
        let columns = columns.iter().map(|column| ColumnWriter::new(column, page_bytes)).collect();
        let compressor = Compressor::new(zstd_level)?;
        Ok(Self {
            out,
            columns,
            compressor,
            page_bytes,
            groups: Vec::new(),
            offset: MAGIC.len(),
            rows: 0,
            group_rows: 0,
        })
    }

    /// Add a row. `on_text` gets the column and the value of each text, unless the row group's dictionary has it.
    pub fn push(&mut self, row: &[Value], mut on_text: impl FnMut(usize, &[u8])) -> io::Result<()> {
        let mut held_bytes = 0;
        for (place, (column, value)) in self.columns.iter_mut().zip(row).enumerate() {
            column.push(value, |text| on_text(place, text));
            if column.is_page_full(self.page_bytes) {
                column.end_page(&mut self.compressor)?;
            }
            held_bytes += column.chunk.held_bytes;
        }
        self.group_rows += 1;
        if self.group_rows >= MAX_GROUP_ROWS || held_bytes >= MAX_GROUP_BYTES {
            self.end_row_group()?;
        }
        Ok(())
    }

    fn end_row_group(&mut self) -> io::Result<()> {
        let (mut described, mut plain_bytes) = (Vec::new(), 0);
        for column in &mut self.columns {
            let chunk = column.end_chunk(&mut self.compressor)?;
            for page in std::iter::once(&chunk.dictionary_page).chain(&chunk.pages) {
                self.out.write_all(page)?;
            }
            described.push(column.describe_chunk(&chunk, self.offset));
            self.offset += chunk.size_bytes();
            plain_bytes += chunk.plain_bytes;
        }
        self.groups.push(Struct(vec![(1, List(described)), (2, I64(plain_bytes)), (3, I64(self.group_rows))]));
        self.rows += std::mem::take(&mut self.group_rows);
        Ok(())
    }

    /// Write the remaining rows and the footer.
    pub fn finish(mut self) -> io::Result<()> {
        if self.group_rows > 0 {
            self.end_row_group()?;
        }
        let mut schema = vec![Struct(vec![(4, Thrift::text("schema")), (5, I32(self.columns.len()))])];
        schema.extend(self.columns.iter().flat_map(ColumnWriter::describe).map(Struct));
        let order_of_type = Struct(vec![(1, Struct(Vec::new()))]);
        let footer = Struct(vec![
            (1, I32(1)),
            (2, List(schema)),
            (3, I64(self.rows)),
            (4, List(self.groups)),
            (6, Thrift::text("garrison")),
            (7, List(vec![order_of_type; self.columns.len()])),
        ])
        .encode();
        self.out.write_all(&[&footer[..], &(footer.len() as u32).to_le_bytes(), MAGIC].concat())?;
        self.out.flush()
    }
}

/// The finished pages of one column in one row group.
#[derive(Debug, Default)]
struct Chunk {
    /// Texts, or integers as their four bytes.
    dictionary: IndexSet<Box<[u8]>>,
    dictionary_page: Vec<u8>,
    pages: Vec<Vec<u8>>,
    /// Includes the missing values.
    values: usize,
    plain_bytes: usize,
    held_bytes: usize,
    bounds: Option<(i64, i64)>,
}

impl Chunk {
    fn size_bytes(&self) -> usize {
        self.dictionary_page.len() + self.pages.iter().map(Vec::len).sum::<usize>()
    }

    fn encode_page(
        &mut self,
        compressor: &mut Compressor,
        head: [(u8, Thrift); 2],
        body: &[u8],
    ) -> io::Result<Vec<u8>> {
        let ([kind, details], packed) = (head, compressor.compress(body)?);
        let head = Struct(vec![kind, (2, I32(body.len())), (3, I32(packed.len())), details]).encode();
        self.plain_bytes += head.len() + body.len();
        self.held_bytes += head.len() + packed.len();
        Ok([&head, packed].concat())
    }
}

#[derive(Debug)]
struct ColumnWriter {
    name: String,
    kind: ColumnType,
    chunk: Chunk,
    /// Likely codes by a weak hash of their entries. A collision only costs the lookup in the dictionary.
    recent_codes: Vec<u32>,
    /// The open page: its levels, and either its codes or its plain values.
    repetitions: Vec<u8>,
    definitions: Vec<u8>,
    codes: Vec<u32>,
    plain: Vec<u8>,
}

impl ColumnWriter {
    fn new(column: &Column, page_bytes: usize) -> Self {
        Self {
            name: column.name.clone(),
            kind: column.kind,
            chunk: Chunk::default(),
            recent_codes: vec![0; if column.kind.has_dictionary() { CACHE_SLOTS } else { 0 }],
            repetitions: Vec::new(),
            definitions: Vec::new(),
            codes: Vec::new(),
            // The last text of a page goes beyond its size, and growth would double the memory.
            plain: Vec::with_capacity(if column.kind == ColumnType::LongText {
                page_bytes + page_bytes / 8
            } else {
                0
            }),
        }
    }

    fn push(&mut self, value: &Value, mut on_text: impl FnMut(&[u8])) {
        match value {
            Value::Texts(texts) if !texts.is_empty() => {
                for (place, text) in texts.iter().enumerate() {
                    self.push_list_levels(place > 0, ELEMENT);
                    self.push_code(text, &mut on_text);
                }
                return;
            }
            Value::Texts(_) => return self.push_list_levels(false, EMPTY_LIST),
            Value::Null if self.kind.is_list() => return self.push_list_levels(false, NO_LIST),
            Value::Null => return self.definitions.push(0),
            Value::Number(number) if self.kind.has_dictionary() => {
                self.push_code(&(*number as i32).to_le_bytes(), |_| {});
            }
            Value::Number(number) => {
                let (least, most) = self.chunk.bounds.unwrap_or((*number, *number));
                self.chunk.bounds = Some((least.min(*number), most.max(*number)));
                self.plain.extend_from_slice(&number.to_le_bytes());
            }
            Value::Text(text) if self.kind.has_dictionary() => self.push_code(text, on_text),
            Value::Text(text) => {
                write_plain_text(&mut self.plain, text);
                on_text(text);
            }
        }
        self.definitions.push(1);
    }

    fn push_list_levels(&mut self, is_repeated: bool, definition: u8) {
        self.repetitions.push(is_repeated.into());
        self.definitions.push(definition);
    }

    fn push_code(&mut self, entry: &[u8], on_new: impl FnOnce(&[u8])) {
        let dictionary = &mut self.chunk.dictionary;
        let recent = &mut self.recent_codes[choose_slot(sample_ends(entry))];
        if dictionary.get_index(*recent as usize).is_none_or(|known| **known != *entry) {
            *recent = dictionary.get_index_of(entry).unwrap_or_else(|| {
                on_new(entry);
                self.chunk.held_bytes += entry.len() + ENTRY_OVERHEAD_BYTES;
                dictionary.insert_full(entry.into()).0
            }) as u32;
        }
        self.codes.push(*recent);
    }

    fn is_page_full(&self, page_bytes: usize) -> bool {
        if self.kind == ColumnType::LongText {
            return self.plain.len() >= page_bytes;
        }
        // The encoding of a page is open until the chunk has a value.
        self.definitions.len() >= PAGE_VALUES && !(self.kind.has_dictionary() && self.chunk.dictionary.is_empty())
    }

    fn end_page(&mut self, compressor: &mut Compressor) -> io::Result<()> {
        let (values, entries, mut start) = (self.definitions.len(), self.chunk.dictionary.len(), Vec::new());
        if self.kind.is_list() {
            write_levels(&mut start, &self.repetitions, 1);
        }
        write_levels(&mut start, &self.definitions, if self.kind.is_list() { 2 } else { 1 });
        if entries > 0 {
            write_codes(&mut start, &self.codes, entries);
        }
        self.plain.splice(..0, start);
        let encoding = if entries > 0 { RLE_DICTIONARY } else { PLAIN };
        let details = Struct(vec![(1, I32(values)), (2, encoding), (3, RLE), (4, RLE)]);
        let page = self.chunk.encode_page(compressor, [(1, DATA_PAGE), (5, details)], &self.plain)?;
        self.chunk.pages.push(page);
        self.chunk.values += values;
        self.repetitions.clear();
        self.definitions.clear();
        self.codes.clear();
        self.plain.clear();
        Ok(())
    }

    /// Return the chunk with all its pages, and begin the next one.
    fn end_chunk(&mut self, compressor: &mut Compressor) -> io::Result<Chunk> {
        if !self.definitions.is_empty() {
            self.end_page(compressor)?;
        }
        let (mut chunk, mut body) = (std::mem::take(&mut self.chunk), Vec::new());
        let details = Struct(vec![(1, I32(chunk.dictionary.len())), (2, PLAIN)]);
        for entry in std::mem::take(&mut chunk.dictionary) {
            match self.kind {
                ColumnType::Int32 => body.extend_from_slice(&entry),
                _ => write_plain_text(&mut body, &entry),
            }
        }
        if !body.is_empty() {
            chunk.dictionary_page = chunk.encode_page(compressor, [(1, DICTIONARY_PAGE), (7, details)], &body)?;
        }
        Ok(chunk)
    }

    /// Return the footer's entry for a chunk that begins at `offset`.
    fn describe_chunk(&self, chunk: &Chunk, offset: usize) -> Thrift {
        let has_dictionary = !chunk.dictionary_page.is_empty();
        let encodings = [PLAIN, RLE].into_iter().chain(has_dictionary.then_some(RLE_DICTIONARY));
        let path = [&self.name, "list", "element"].into_iter().take(if self.kind.is_list() { 3 } else { 1 });
        let mut fields = vec![
            (1, self.kind.to_parquet().0),
            (2, List(encodings.collect())),
            (3, List(path.map(Thrift::text).collect())),
            (4, ZSTD),
            (5, I64(chunk.values)),
            (6, I64(chunk.plain_bytes)),
            (7, I64(chunk.size_bytes())),
            (9, I64(offset + chunk.dictionary_page.len())),
        ];
        fields.extend(has_dictionary.then_some((11, I64(offset))));
        if let Some((least, most)) = chunk.bounds {
            let [least, most] = [least, most].map(|bound| Binary(bound.to_le_bytes().into()));
            fields.push((12, Struct(vec![(3, I64(0)), (5, most), (6, least)])));
        }
        Struct(vec![(2, I64(0)), (3, Struct(fields))])
    }

    /// Return the column's elements of the schema.
    fn describe(&self) -> Vec<Fields> {
        let (physical, converted) = self.kind.to_parquet();
        let leaf_name = Thrift::text(if self.kind.is_list() { "element" } else { &self.name });
        let mut leaf = vec![(1, physical), (3, OPTIONAL), (4, leaf_name), (6, converted)];
        if self.kind == ColumnType::Time {
            let microseconds = Struct(vec![(2, Struct(Vec::new()))]);
            leaf.push((10, Struct(vec![(8, Struct(vec![(1, True), (2, microseconds)]))])));
        }
        if !self.kind.is_list() {
            return vec![leaf];
        }
        vec![
            vec![(3, OPTIONAL), (4, Thrift::text(&self.name)), (5, I32(1)), (6, CONVERTED_LIST)],
            vec![(3, REPEATED), (4, Thrift::text("list")), (5, I32(1))],
            leaf,
        ]
    }
}

/// Return the bytes of a text that most likely tell it from others: its ends, mixed with its length.
fn sample_ends(text: &[u8]) -> u128 {
    match (text.first_chunk(), text.last_chunk()) {
        (Some(first), Some(last)) => {
            (u128::from(u64::from_le_bytes(*first)) << 64)
                | (u128::from(u64::from_le_bytes(*last)) ^ text.len() as u128)
        }
        _ => text.iter().fold(0u64, |sample, &byte| (sample << 8) | u64::from(byte)).into(),
    }
}

fn write_plain_text(out: &mut Vec<u8>, text: &[u8]) {
    out.extend_from_slice(&(text.len() as u32).to_le_bytes());
    out.extend_from_slice(text);
}

/// Append at least one repetition or definition level, behind their length.
fn write_levels(out: &mut Vec<u8>, levels: &[u8], bits: usize) {
    let mut run = Vec::new();
    if levels.iter().all(|&level| level == levels[0]) {
        write_varint(&mut run, levels.len() << 1);
        run.push(levels[0]);
    } else {
        write_varint(&mut run, (levels.len().div_ceil(8) << 1) | 1);
        for group in levels.chunks(8) {
            let packed = group.iter().rfold(0u16, |packed, &level| (packed << bits) | u16::from(level));
            run.extend_from_slice(&packed.to_le_bytes()[..bits]);
        }
    }
    write_plain_text(out, &run);
}

/// Append the codes of a dictionary with `entries`. Each takes whole bytes, which compress better than packed bits.
fn write_codes(out: &mut Vec<u8>, codes: &[u32], entries: usize) {
    let width = [1, 2].into_iter().find(|width| entries <= 1 << (8 * width)).unwrap_or(4);
    out.push(8 * width as u8);
    if !codes.is_empty() {
        write_varint(out, (codes.len().div_ceil(8) << 1) | 1);
        let end = out.len() + codes.len().next_multiple_of(8) * width;
        out.extend(codes.iter().flat_map(|code| code.to_le_bytes().into_iter().take(width)));
        out.resize(end, 0);
    }
}

struct Compressor {
    context: CCtx<'static>,
    packed: Vec<u8>,
}

impl std::fmt::Debug for Compressor {
    fn fmt(&self, formatter: &mut std::fmt::Formatter) -> std::fmt::Result {
        formatter.debug_struct("Compressor").finish_non_exhaustive()
    }
}

impl Compressor {
    fn new(level: i32) -> io::Result<Self> {
        let mut context = CCtx::try_create().ok_or(io::ErrorKind::OutOfMemory)?;
        // With a window of a whole page, level 1 makes files about as small as level 3 does. A hash table of twice the
        // size saved 3 % of the bytes, and took up to half more time.
        for parameter in [CParameter::CompressionLevel(level), CParameter::WindowLog(22), CParameter::HashLog(16)] {
            context.set_parameter(parameter).map_err(to_io_error)?;
        }
        Ok(Self { context, packed: Vec::new() })
    }

    fn compress(&mut self, body: &[u8]) -> io::Result<&[u8]> {
        self.packed.clear();
        self.packed.reserve(zstd_safe::compress_bound(body.len()));
        self.context.compress2(&mut self.packed, body).map_err(to_io_error)?;
        Ok(&self.packed)
    }
}

fn to_io_error(code: usize) -> io::Error {
    io::Error::other(zstd_safe::get_error_name(code))
}
