//! The knowledge that Python's converter and compiler of Sigma rules need of the core.

use std::collections::HashMap;

use pyo3::prelude::*;
use pyo3::wrap_pyfunction;

use super::run;
use crate::patterns::linear::compile_sigma;
use crate::sigma::sources::list_source_keys;

pub fn add_to(module: &Bound<PyModule>) -> PyResult<()> {
    module.add_function(wrap_pyfunction!(is_sigma_regex, module)?)?;
    module.add_function(wrap_pyfunction!(list_sigma_source_keys, module)?)
}

#[pyfunction]
fn is_sigma_regex(py: Python, pattern: &str) -> PyResult<bool> {
    py.detach(|| run(|| compile_sigma(pattern).is_some()))
}

#[pyfunction]
fn list_sigma_source_keys() -> HashMap<&'static str, Option<Vec<Vec<u8>>>> {
    list_source_keys()
}
