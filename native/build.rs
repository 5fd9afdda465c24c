//! Gives the core the checksum of its sources, so that a checkout can refuse a stale build.
//!
//! `garrison.analysis.native` computes the same number.

use std::path::{Path, PathBuf};
use std::{fs, io};

fn list_sources(folder: &Path, paths: &mut Vec<PathBuf>) -> io::Result<()> {
    for entry in fs::read_dir(folder)? {
        let path = entry?.path();
        if path.is_dir() {
            list_sources(&path, paths)?;
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            paths.push(path);
        }
    }
    Ok(())
}

fn main() -> io::Result<()> {
    let mut paths = ["Cargo.lock", "Cargo.toml", "garrison_core.pyi"].map(PathBuf::from).to_vec();
    for path in paths.iter().chain([&"src".into()]) {
        println!("cargo::rerun-if-changed={}", path.display());
    }
    list_sources(Path::new("src"), &mut paths)?;
    paths.sort();
    let mut checksum = crc32fast::Hasher::new();
    for path in paths {
        checksum.update(&fs::read(path)?);
    }
    println!("cargo::rustc-env=SOURCE_CHECKSUM={:08x}", checksum.finalize());
    Ok(())
}
