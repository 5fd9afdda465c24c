//! The writer of the history's Parquet files. It works without the GIL.
//!
//! A node's sealing runs in the core's own thread of low priority. A Python thread must not get that priority, because
//! a busy machine would then keep it waiting while it holds the GIL, and the event loop would stall.

use std::fs::File;
use std::io::{self, BufWriter};
use std::path::PathBuf;
use std::sync::{Mutex, mpsc};

use pyo3::exceptions::PyValueError;
use pyo3::prelude::*;
use pyo3::pybacked::PyBackedBytes;

use super::values::Text;
use super::{CoreFault, run};
use crate::failure::{catch, lock};
use crate::history::{self, Column, ColumnType, Kind, Purpose};
use crate::system::lower_thread_priority;

/// Nothing waits for the sealing, so it also yields to searches and jobs.
const NICENESS: i32 = 15;

type Writer = history::HistoryWriter<BufWriter<File>>;
type Job = Box<dyn FnOnce() + Send>;
type Written = (usize, usize, Vec<i64>, Option<Text>, Option<Text>);

/// Give a job to the thread of low priority, which starts with the first one. Its caller waits, so no queue grows.
fn send_to_background(job: Job) -> io::Result<()> {
    static JOBS: Mutex<Option<mpsc::Sender<Job>>> = Mutex::new(None);
    let mut jobs = lock(&JOBS);
    if jobs.is_none() {
        let (sender, receiver) = mpsc::channel::<Job>();
        std::thread::Builder::new().name("sealer-core".into()).spawn(|| {
            lower_thread_priority(NICENESS);
            receiver.into_iter().for_each(|job| job());
        })?;
        *jobs = Some(sender);
    }
    jobs.as_ref().and_then(|jobs| jobs.send(job).ok()).ok_or_else(|| io::Error::other("the sealing thread has ended"))
}

#[pyclass(module = "garrison_core")]
pub struct HistoryWriter {
    /// None after the end, and after a failure.
    writer: Option<Writer>,
    in_background: bool,
}

impl HistoryWriter {
    /// Return the result of `work`, which gets the writer.
    fn work<T: Send + 'static>(
        &mut self,
        py: Python,
        work: impl FnOnce(Writer) -> io::Result<T> + Send + 'static,
    ) -> PyResult<T> {
        let writer = self.writer.take().ok_or_else(|| PyValueError::new_err("the file is closed"))?;
        let in_background = self.in_background;
        let outcome = py.detach(|| {
            if !in_background {
                return Ok(catch(|| work(writer)));
            }
            let (sender, receiver) = mpsc::channel();
            send_to_background(Box::new(move || drop(sender.send(catch(|| work(writer))))))?;
            receiver.recv().map_err(io::Error::other)
        });
        Ok(outcome?.map_err(CoreFault::new_err)??)
    }
}

#[pymethods]
impl HistoryWriter {
    #[new]
    #[pyo3(signature = (path, kind, columns, *, required_texts = None, in_background = false))]
    fn new(
        py: Python,
        path: PathBuf,
        kind: &str,
        columns: Vec<(String, String, Vec<String>)>,
        required_texts: Option<Vec<Text>>,
        in_background: bool,
    ) -> PyResult<Self> {
        let kind = if kind == "alerts" { Kind::Alerts } else { Kind::Events };
        let columns = columns.into_iter().map(read_column).collect::<PyResult<Vec<_>>>()?;
        let purpose = required_texts.map_or(Purpose::Segment, |texts| Purpose::Scratch {
            required_texts: texts.into_iter().map(|text| text.0.into()).collect(),
        });
        let writer =
            py.detach(|| run(|| Writer::new(BufWriter::new(File::create(path)?), kind, &columns, purpose)))??;
        Ok(Self { writer: Some(writer), in_background })
    }

    fn add(&mut self, py: Python, block: PyBackedBytes) -> PyResult<()> {
        // The block comes back, so that it is released with the GIL.
        let (writer, _block) = self.work(py, |mut writer| writer.add(&block).map(|()| (writer, block)))?;
        self.writer = Some(writer);
        Ok(())
    }

    fn finish(&mut self, py: Python) -> PyResult<Written> {
        let written = self.work(py, |writer| writer.finish().inspect(|_| super::release_free_memory()))?;
        let times_ms = written.period_ms.map_or(Vec::new(), |(first_ms, last_ms)| vec![first_ms, last_ms]);
        let [words, sidecar] = [written.words, written.sidecar].map(|bytes| bytes.map(|bytes| Text(bytes.into())));
        Ok((written.records, written.damaged, times_ms, words, sidecar))
    }
}

fn read_column((name, kind, members): (String, String, Vec<String>)) -> PyResult<Column> {
    let kind = match kind.as_str() {
        "time" => ColumnType::Time,
        "int64" => ColumnType::Int64,
        "int32" => ColumnType::Int32,
        "text" => ColumnType::Text,
        "long text" => ColumnType::LongText,
        "texts" => ColumnType::Texts,
        "hashes" => ColumnType::Hashes,
        _ => return Err(PyValueError::new_err(format!("the column {name} has the unknown type {kind}"))),
    };
    Ok(Column { name, kind, members })
}
