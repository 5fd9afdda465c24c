//! The keys with which a node opens the messages of an agent.

use std::sync::Arc;

use pyo3::exceptions::PyValueError;
use pyo3::prelude::*;
use pyo3::types::PyBytes;

use super::run;
use crate::envelope;

type Opened<'py> = (Bound<'py, PyBytes>, bool, (u64, u64), u64);

#[pyclass(frozen, module = "garrison_core")]
pub struct Opener(pub Arc<envelope::Opener>);

#[pymethods]
impl Opener {
    #[new]
    fn new(aes_key: [u8; 32], blowfish_key: [u8; 47]) -> Self {
        Self(Arc::new(envelope::Opener::new(aes_key, blowfish_key)))
    }

    fn open<'py>(&self, py: Python<'py>, envelope: &[u8]) -> PyResult<Opened<'py>> {
        let opened = run(|| self.0.open(envelope))?
            .map_err(|failure| PyValueError::new_err((failure.number, failure.reason)))?;
        Ok((PyBytes::new(py, &opened.message), opened.is_aes, opened.counters, opened.random))
    }
}
