"""`garrison diagnose`: writes the configuration, logs, statistics and versions of a node or an agent into one archive.

Only the files that this module names are read. The node need not run, and its configuration may be broken.
"""

from __future__ import annotations

import argparse
import io
import json
import os
import platform
import re
import shutil
import tarfile
import time
from collections.abc import Callable, Iterator
from functools import partial
from importlib import metadata
from pathlib import Path

import yaml

from garrison.cli.diagnose.redaction import Redactor, find_secret_values
from garrison.cluster.control.client import add_home_option, find_home_directory, send_raw_command
from garrison.config.home import Home
from garrison.config.reader import (
    load_agent_config,
    load_config_kind,
    load_manager_config,
    read_config_file_text,
)
from garrison.config.xml import decode_xml, encode_element
from garrison.core import version
from garrison.core.errors import ConfigError, GarrisonError, Refused, format_error

MAX_LOG_BYTES = 2 << 20
"""Only this much from the end of each log file goes into the archive."""
RESPONSE_TIMEOUT_S = 15.0
"""Timeout for the node's response. The cluster status request first waits for unresponsive nodes."""

CONFIGURATIONS = ("etc/ossec.conf", "etc/pushed/*.conf", "etc/shared/agent.conf", "etc/shared/*/agent.conf")
LOGS = ("ossec.log", "ossec.json", "cluster.log", "engine.log", "api.log", "garrison.out")
STATES = ("queue/formats.json", "var/run/wazuh-agentd.state")
STATUS_REQUEST_NAMES = ("status", "cluster_status", "terms", "history")
"""The names of the control socket requests whose responses go into the archive.

The responses are stored as raw JSON, so no field is lost if the node runs a different release.
"""


def add_arguments(parser: argparse.ArgumentParser) -> None:
    """Add the options of `garrison diagnose`."""
    parser.add_argument(
        "file",
        nargs="?",
        type=Path,
        metavar="FILE",
        help="the new archive (default: garrison-diagnose-TIME.tar.gz)",
    )
    parser.add_argument("--without-logs", action="store_true", help="leave the logs out")
    add_home_option(parser)


def run(options: argparse.Namespace) -> int:
    """Write the diagnostic archive for a bug report. Anything that cannot be read is listed in `missing.txt`."""
    home = Home(find_home_directory(options.home))
    if not home.conf.is_file():
        raise Refused(f"{home.root} is not a home folder: give --home, or set GARRISON_HOME")
    redactor = Redactor(_read_secrets(home))
    texts, missing = {}, []
    for name, read in _iter_archive_file_readers(home, redactor, includes_logs=not options.without_logs):
        try:
            texts[name] = read()
        except ConfigError as error:
            missing.append(f"{name}: it cannot be parsed at line {error.faults[0].line}")
        except (GarrisonError, OSError) as error:
            missing.append(f"{name}: {redactor.redact_text(format_error(error))}")
    if missing:
        texts["missing.txt"] = "\n".join(missing)
    path = options.file or Path(time.strftime("garrison-diagnose-%Y%m%d-%H%M%S.tar.gz", time.gmtime()))
    _write_archive(path, texts)
    print(f"{path}: {len(texts)} files", *(f"missing: {missing_part}" for missing_part in missing), sep="\n")
    print(
        "Keys, passwords and tokens are removed. Names and addresses are not: read it before you publish it."
    )
    return 0


def _find_config_files(home: Home) -> list[Path]:
    return [path for pattern in CONFIGURATIONS for path in sorted(home.root.glob(pattern))]


def _read_secrets(home: Home) -> Iterator[str]:
    """Yield the passwords and keys stored in a home directory, for redaction.

    Raise `OSError` if a file cannot be read, because its secrets would otherwise stay unmasked in the logs.
    """

    def read_text_or_empty(path: Path) -> str:
        return path.read_text("utf-8", "replace") if path.is_file() else ""

    for path in _find_config_files(home):
        yield from find_secret_values(read_text_or_empty(path))
    named = re.findall(r"<authorization_pass_path>([^<]+)", read_text_or_empty(home.conf))
    for path in (home.authd_pass, *(home.root / file_name.strip() for file_name in named)):
        yield from map(str.strip, read_text_or_empty(path).splitlines())
    yield from re.findall(r"(?m)^\S+ \S+ \S+ (\S+)", read_text_or_empty(home.client_keys))
    yield from re.findall(
        r"(?m)^\S+: (\S+)$", read_text_or_empty(home.api_yaml.parent / "security/first-passwords.txt")
    )


def _iter_archive_file_readers(
    home: Home, redactor: Redactor, *, includes_logs: bool
) -> Iterator[tuple[str, Callable[[], str]]]:
    """Yield a (file name, function) pair for each file of the diagnostic archive.

    Calling the function returns the file's text with secrets removed.
    """

    def fetch_redacted_response(request_name: str) -> str:
        return json.dumps(
            redactor.redact_json(send_raw_command(home.root, request_name, timeout_s=RESPONSE_TIMEOUT_S)),
            indent=1,
        )

    yield "system.json", lambda: json.dumps(_collect_system_info(home), indent=1)
    yield "configuration-faults.txt", partial(_format_config_errors, home, redactor)
    for path in _find_config_files(home):
        yield str(path.relative_to(home.root)), partial(_read_redacted_xml, path, redactor)
    files = {
        home.local_internal_options: _read_redacted_internal_options,
        home.internal_options: _read_redacted_internal_options,
        home.api_yaml: _read_redacted_yaml,
    }
    files |= {home.root / name: _read_redacted_log_tail for name in STATES}
    files |= {home.logs / name: _read_redacted_log_tail for name in LOGS if includes_logs}
    for path, read in files.items():
        if path.is_file():
            yield str(path.relative_to(home.root)), partial(read, path, redactor)
    for request_name in STATUS_REQUEST_NAMES if home.rules.is_dir() else ():  # an agent has no control socket
        yield f"figures/{request_name}.json", partial(fetch_redacted_response, request_name)


def _collect_system_info(home: Home) -> dict[str, object]:
    folders = [path for path in (home.root, home.logs, home.engine) if path.is_dir()]
    try:
        system = platform.freedesktop_os_release()["PRETTY_NAME"]
    except OSError:
        system = "unknown"
    return {
        "garrison": version.GARRISON,
        "node_protocol": version.NODE_PROTOCOL,
        "python": platform.python_version(),
        "system": system,
        "kernel": f"{platform.release()} {platform.machine()}",
        "time": time.strftime("%Y-%m-%dT%H:%M:%S%z"),
        "processors": os.cpu_count(),
        "load": os.getloadavg(),
        "memory_bytes": os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE"),
        "disk_bytes": {str(path): shutil.disk_usage(path)._asdict() for path in folders},
        "libraries": sorted(
            f"{distribution.name} {distribution.version}" for distribution in metadata.distributions()
        ),
    }


def _format_config_errors(home: Home, redactor: Redactor) -> str:
    """Return each configuration diagnostic's file, line and message.

    Messages are cut before the first quoted value, which could be a secret.
    """
    try:
        diagnostics = (
            load_agent_config(home) if load_config_kind(home) == "agent" else load_manager_config(home)
        ).warnings
    except ConfigError as error:
        diagnostics = error.faults
    return redactor.redact_text(
        "\n".join(
            f"{diagnostic.path}:{diagnostic.line}: {diagnostic.found.partition(':')[0]}"
            for diagnostic in diagnostics
        )
    )


def _read_redacted_xml(path: Path, redactor: Redactor) -> str:
    return "\n".join(
        encode_element(redactor.redact_xml_element(element))
        for element in decode_xml(read_config_file_text(path), str(path)).children
    )


def _read_redacted_internal_options(path: Path, redactor: Redactor) -> str:
    return redactor.redact_text(
        "\n".join(re.findall(r"(?m)^ *\w+\.\w+ *= *[0-9]+", read_config_file_text(path)))
    )


def _read_redacted_yaml(path: Path, redactor: Redactor) -> str:
    try:
        return yaml.safe_dump(redactor.redact_setting("", yaml.safe_load(read_config_file_text(path))))
    except (yaml.YAMLError, ValueError, RecursionError) as error:
        raise Refused("it is not YAML") from error


def _read_redacted_log_tail(path: Path, redactor: Redactor) -> str:
    """Return the last complete lines of a log file, with secrets masked.

    Symlinks are refused, so the node's user cannot make root archive an arbitrary file.
    """
    if path.is_symlink():
        raise Refused("it is a link")
    with os.fdopen(os.open(path, os.O_RDONLY | os.O_NOFOLLOW), "rb") as file:
        start = file.seek(max(0, file.seek(0, os.SEEK_END) - MAX_LOG_BYTES))
        text = file.read(MAX_LOG_BYTES).decode(errors="replace")
    return redactor.redact_text(text.partition("\n")[2] if start else text)


def _write_archive(path: Path, texts: dict[str, str]) -> None:
    """Write the texts into a new tar.gz archive that only its owner can read. An existing file is never overwritten."""
    descriptor = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600)
    try:
        with os.fdopen(descriptor, "wb") as file, tarfile.open(fileobj=file, mode="w:gz") as archive:
            for name, text in texts.items():
                content = text.rstrip("\n").encode(errors="replace") + b"\n"
                entry = tarfile.TarInfo(f"garrison-diagnose/{name}")
                entry.size, entry.mtime = len(content), int(time.time())
                archive.addfile(entry, io.BytesIO(content))
    except OSError:
        path.unlink()
        raise
