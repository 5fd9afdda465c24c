//! The sums of alert lines from which Python groups the incidents.

use std::sync::Arc;

use pyo3::exceptions::PyValueError;
use pyo3::prelude::*;
use pyo3::types::PyBytes;

use super::run;
use crate::signals::Sums;
use crate::signals::plan::Plan;

#[pyclass(frozen, module = "garrison_core")]
pub struct SignalPlan(Arc<Plan>);

#[pymethods]
impl SignalPlan {
    #[new]
    fn new(fields: &[u8]) -> PyResult<Self> {
        let fields = rmp_serde::from_slice(fields).map_err(|error| PyValueError::new_err(error.to_string()))?;
        Ok(Self(Arc::new(Plan::new(fields))))
    }
}

#[pyclass(module = "garrison_core")]
pub struct SignalSums(Sums);

#[pymethods]
impl SignalSums {
    #[new]
    fn new(plan: &SignalPlan) -> Self {
        Self(Sums::new(plan.0.clone()))
    }

    fn __len__(&self) -> usize {
        self.0.count()
    }

    fn add_lines(&mut self, py: Python, lines: &[u8]) -> PyResult<Option<(usize, usize, String)>> {
        let malformed = py.detach(|| run(|| self.0.add_lines(lines)))?;
        Ok(malformed.map(|malformed| (malformed.count, malformed.offset, malformed.reason)))
    }

    fn pack<'py>(&self, py: Python<'py>) -> Bound<'py, PyBytes> {
        PyBytes::new(py, &self.0.pack())
    }
}
