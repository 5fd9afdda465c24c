"""Finishes the core's wheel for `scripts/build-core`: python core_wheel.py WHEEL FOLDER

It adds the license texts of all linked crates and of their C libraries, and removes the build folder's path from the
list of crates. The texts come from the sources that cargo has built, so they always fit the versions.
It needs only the standard library, and `cargo` and `rustc` on the path.
"""

from __future__ import annotations

import base64
import copy
import hashlib
import json
import re
import subprocess
import sys
from pathlib import Path
from typing import Any
from zipfile import ZipFile

ROOT = Path(__file__).resolve().parents[2]

C_LIBRARIES = {
    "libmimalloc-sys": ("mimalloc/LICENSE",),
    "pcre2-sys": ("upstream/src/pcre2_compile.c", "upstream/deps/sljit/sljit_src/sljitLir.c"),
    "zstd-sys": ("zstd/LICENSE",),
}
"""The files with the terms of each crate's C libraries. PCRE2 and its compiler have them only in comments."""

_LICENSE_NAME = re.compile(
    r"(?!.*\.(rs|c|h|py)$)(UNLICENSE|LICEN[CS]E|COPYING|COPYRIGHT|NOTICE)", re.IGNORECASE
)
_PLAIN_MIT = re.compile(
    rb"Permission is hereby granted, free of charge.*The above copyright notice", re.DOTALL
)
"""The MIT License without a copyright holder, which can serve another crate. MIT-0 lacks the second part."""

Crate = dict[str, Any]
"""A package in the output of `cargo metadata`."""


def read_cargo_metadata() -> dict[str, Any]:
    """Return the core's crates and their dependencies on this platform."""
    (host,) = re.findall(r"^host: (\S+)", subprocess.check_output(["rustc", "-vV"], text=True), re.MULTILINE)
    command = ["cargo", "metadata", "--quiet", "--locked", "--format-version=1", f"--filter-platform={host}"]
    return dict(json.loads(subprocess.check_output(command, cwd=ROOT / "native")))


def list_linked_crates(metadata: dict[str, Any]) -> list[Crate]:
    """Return the crates that the core depends on, without macros and build scripts, which only the compiler runs."""
    crates = {crate["id"]: crate for crate in metadata["packages"]}
    dependencies = {node["id"]: node["deps"] for node in metadata["resolve"]["nodes"]}
    linked, waiting = set[str](), [metadata["resolve"]["root"]]
    while waiting:
        for dependency in dependencies[waiting.pop()]:
            crate = crates[dependency["pkg"]]
            is_normal = any(use["kind"] is None for use in dependency["dep_kinds"])
            is_macro = any("proc-macro" in target["kind"] for target in crate["targets"])
            if is_normal and not is_macro and crate["id"] not in linked:
                linked.add(crate["id"])
                waiting.append(crate["id"])
    return [crates[key] for key in sorted(linked)]


def collect_licenses(crates: list[Crate]) -> dict[str, bytes]:
    """Return the license texts by their paths in the wheel's folder `licenses`. Exits if one is missing."""
    files = [_read_license_files(crate) for crate in crates]
    plain_mit = next((one for texts in files for one in texts.values() if _PLAIN_MIT.match(one)), None)
    return {
        f"{crate['name']}-{crate['version']}/{name}": text
        for crate, texts in zip(crates, files, strict=True)
        for name, text in (texts or _write_stated_license(crate, plain_mit)).items()
    }


def _read_license_files(crate: Crate) -> dict[str, bytes]:
    folder = Path(crate["manifest_path"]).parent
    paths = [path for path in sorted(folder.rglob("*")) if _LICENSE_NAME.match(path.name) and path.is_file()]
    texts = {str(path.relative_to(folder)): path.read_bytes() for path in paths}
    if crate["name"].endswith("-sys") and crate["name"] not in C_LIBRARIES:
        raise SystemExit(f"The crate {crate['name']} may contain a C library: add its terms to {__file__}")
    for name in C_LIBRARIES.get(crate["name"], ()):
        if name not in texts:
            texts[f"{name}.LICENSE"] = _read_license_comment(folder / name)
    return texts


def _read_license_comment(path: Path) -> bytes:
    comments: list[bytes] = re.findall(rb"/\*.*?\*/", path.read_bytes(), re.DOTALL) if path.is_file() else []
    for comment in comments:
        if b"Copyright" in comment and b"Redistribution" in comment:
            return comment + b"\n"
    raise SystemExit(f"{path} has no license text: name the new place of its library's terms in {__file__}")


def _write_stated_license(crate: Crate, plain_mit: bytes | None) -> dict[str, bytes]:
    """Return the standard text for a crate that only names its license."""
    if plain_mit is None or "MIT" not in (crate["license"] or "").split(" OR "):
        raise SystemExit(
            f"The crate {crate['name']} {crate['version']} has no license file, and no text is at hand for "
            f"its license ({crate['license']}). The core must not be passed on without it: see {__file__}"
        )
    holders = ", ".join(crate["authors"]) or f"the authors of {crate['repository'] or crate['name']}"
    head = (
        f"The crate has no license file. Its manifest names the MIT License.\n\nCopyright (c) {holders}\n\n"
    )
    return {"LICENSE-MIT": head.encode() + plain_mit}


def finish_wheel(source: Path, target: Path, licenses: dict[str, bytes]) -> None:
    """Write the wheel `source` to `target`, with these licenses and without the build folder's path."""
    with ZipFile(source) as wheel:
        entries = {entry.filename: entry for entry in wheel.infolist()}
        files = {name: wheel.read(name) for name in entries}
    (record,) = (name for name in files if name.endswith(".dist-info/RECORD"))
    folder = record.removesuffix("/RECORD")
    del files[record]
    for name in files:
        if name.startswith(f"{folder}/sboms/"):
            files[name] = re.sub(rb'path\+file://[^#"]*', b"path+file://.", files[name])
    fields, _, description = files[f"{folder}/METADATA"].partition(b"\n\n")
    added = "".join(f"\nLicense-File: {name}" for name in licenses).encode()
    files[f"{folder}/METADATA"] = fields.rstrip(b"\n") + added + b"\n\n" + description
    files |= {f"{folder}/licenses/{name}": text for name, text in licenses.items()}
    files[record] = "".join([*map(_format_record_row, files.items()), f"{record},,\n"]).encode()
    with ZipFile(target, "w") as wheel:
        for name, content in files.items():
            entry = copy.copy(
                entries.get(name, entries[record])
            )  # a new file gets the record's time and mode
            entry.filename = name
            wheel.writestr(entry, content)


def _format_record_row(file: tuple[str, bytes]) -> str:
    name, content = file
    digest = base64.urlsafe_b64encode(hashlib.sha256(content).digest()).decode().rstrip("=")
    return f"{name},sha256={digest},{len(content)}\n"


def main(wheel: Path, folder: Path) -> None:
    """Write the finished wheel into `folder`."""
    licenses = collect_licenses(list_linked_crates(read_cargo_metadata()))
    finish_wheel(wheel, folder / wheel.name, {"LICENSE": (ROOT / "LICENSE").read_bytes(), **licenses})


if __name__ == "__main__":
    main(*map(Path, sys.argv[1:]))
