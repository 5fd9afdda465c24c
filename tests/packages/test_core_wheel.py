"""The licenses in the core's wheel, on small crates."""

from __future__ import annotations

from importlib.metadata import PathDistribution
from pathlib import Path
from zipfile import ZipFile

import pytest
from scripts.packages.core_wheel import (
    C_LIBRARIES,
    Crate,
    collect_licenses,
    finish_wheel,
    list_linked_crates,
)

MIT_0 = "Permission is hereby granted, free of charge, to any person."
MIT = f"{MIT_0} The above copyright notice shall be included."
BSD = "/* Copyright Cambridge. Redistribution is permitted. */"


def write_crate(
    root: Path, name: str, files: dict[str, str], stated: str = "MIT", kind: str = "lib"
) -> Crate:
    for path, text in {"Cargo.toml": "", **files}.items():
        (root / name / path).parent.mkdir(parents=True, exist_ok=True)
        (root / name / path).write_text(text)
    return {
        "id": name,
        "name": name,
        "version": "1.0",
        "license": stated,
        "authors": ["Ana"],
        "manifest_path": str(root / name / "Cargo.toml"),
        "targets": [{"kind": [kind]}],
    }


def test_the_wheel_gets_the_terms_of_all_linked_code_and_loses_the_build_path(tmp_path: Path) -> None:
    sources = dict.fromkeys(C_LIBRARIES["pcre2-sys"], f"/* A title */\n{BSD}\nint code;")
    crates = [
        write_crate(
            tmp_path, "pcre2-sys", {"LICENSE-0": MIT_0, "LICENSE-MIT": MIT, "src/license.rs": "", **sources}
        ),
        write_crate(tmp_path, "bare", {}),
        write_crate(tmp_path, "macro", {}, kind="proc-macro"),
        write_crate(tmp_path, "cc", {}),
    ]
    uses = {
        "core": {"pcre2-sys": None, "macro": None},
        "pcre2-sys": {"bare": None, "cc": "build"},
        "bare": {},
    }
    nodes = [
        {"id": user, "deps": [{"pkg": name, "dep_kinds": [{"kind": kind}]} for name, kind in used.items()]}
        for user, used in uses.items()
    ]
    linked = list_linked_crates({"packages": crates, "resolve": {"root": "core", "nodes": nodes}})
    with ZipFile(tmp_path / "built.whl", "w") as wheel:
        wheel.writestr("core-1.dist-info/METADATA", "Name: core\n")
        wheel.writestr("core-1.dist-info/sboms/list.json", '{"ref": "path+file:///home/ana/native#core@1"}')
        wheel.writestr("core-1.dist-info/RECORD", "")

    finish_wheel(tmp_path / "built.whl", tmp_path / "core.whl", collect_licenses(linked))

    with ZipFile(tmp_path / "core.whl") as wheel:
        wheel.extractall(tmp_path / "site")
        sizes = {entry.filename: entry.file_size for entry in wheel.infolist()}
    core = PathDistribution(tmp_path / "site/core-1.dist-info")
    texts = {name: core.read_text(f"licenses/{name}") for name in core.metadata.get_all("License-File")}
    assert texts.pop("bare-1.0/LICENSE-MIT").endswith(f"Copyright (c) Ana\n\n{MIT}")
    assert texts.pop("pcre2-sys-1.0/LICENSE-0") == MIT_0
    assert texts.pop("pcre2-sys-1.0/LICENSE-MIT") == MIT
    assert texts == {f"pcre2-sys-1.0/{name}.LICENSE": f"{BSD}\n" for name in sources}
    assert core.read_text("sboms/list.json") == '{"ref": "path+file://.#core@1"}'
    assert {str(file): file.size for file in core.files} == sizes | {"core-1.dist-info/RECORD": None}


@pytest.mark.parametrize(
    ("name", "complaint"),
    [("bare", "bare 1.0 has no license file"), ("new-sys", "a C library"), ("zstd-sys", "no license text")],
)
def test_missing_terms_stop_the_build(tmp_path: Path, name: str, complaint: str) -> None:
    crates = [write_crate(tmp_path, "other", {"LICENSE-MIT": MIT}), write_crate(tmp_path, name, {}, "Zlib")]
    with pytest.raises(SystemExit, match=complaint):
        collect_licenses(crates)
