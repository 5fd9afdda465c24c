"""Reads the running system: hardware, release, processes and services.

Processes come from /proc directly, because psutil lacks several of the columns.
Sources: docs/protocol/host-states.md 1.1; proc(5).
"""

from __future__ import annotations

import contextlib
import grp
import os
import pwd
import re
from collections.abc import Iterator
from functools import cache
from pathlib import Path

import psutil

from garrison.agent.identity import decode_os_release, parse_os_release_variables
from garrison.agent.inventory.packages import parse_paragraphs
from garrison.agent.inventory.tables import MAX_TEXT_CHARS, UNKNOWN, Columns
from garrison.agent.states.untrusted_files import read_optional_text, read_required_text
from garrison.config.sections.reading import parse_whole_number

_STAT_FIELDS = {
    "ppid": 4,
    "pgrp": 5,
    "session": 6,
    "tty": 7,
    "utime": 14,
    "stime": 15,
    "priority": 18,
    "nice": 19,
    "nlwp": 20,
    "processor": 39,
}
"""The numbers of the fields of /proc/PID/stat, as proc(5) counts them."""

_SERVICE_TEXTS = {
    "Description": "service_description",
    "Type": "service_type",
    "ActiveState": "service_state",
    "SubState": "service_sub_state",
    "UnitFileState": "service_enabled",
    "Restart": "service_restart",
    "Following": "service_following",
    "FragmentPath": "file_path",
    "User": "process_user_name",
    "Group": "process_group_name",
    "WorkingDirectory": "process_working_directory",
}
SHOW_SERVICES = (
    "systemctl",
    "show",
    "--all",
    f"--property=Id,LoadState,MainPID,ExecStart,{','.join(_SERVICE_TEXTS)}",
    "*.service",
)


class OwnerNames:
    """Resolves user and group ids to names, with a cache that lasts for one scan.

    An id without a name is returned as digits.
    """

    def __init__(self) -> None:
        self.user, self.group = cache(self._look_up_user_name), cache(self._look_up_group_name)

    @staticmethod
    def _look_up_user_name(uid: int) -> str:
        with contextlib.suppress(KeyError, OverflowError):
            return pwd.getpwuid(uid).pw_name
        return str(uid)

    @staticmethod
    def _look_up_group_name(gid: int) -> str:
        with contextlib.suppress(KeyError, OverflowError):
            return grp.getgrgid(gid).gr_name
        return str(gid)


def read_hardware() -> Iterator[Columns]:
    """Yield the `hwinfo` inventory row: board serial, CPU and memory."""
    cpu = next(parse_paragraphs(read_optional_text("/proc/cpuinfo").replace("\t", "")))
    memory = psutil.virtual_memory()
    yield {
        "board_serial": read_optional_text("/sys/class/dmi/id/board_serial") or UNKNOWN,
        "cpu_name": cpu.get("model name", UNKNOWN),
        "cpu_cores": os.cpu_count() or 0,
        "cpu_mhz": float(parse_whole_number(cpu.get("cpu MHz", "").partition(".")[0]) or 0),
        "ram_total": memory.total // 1024,
        "ram_free": memory.available // 1024,
        "ram_usage": round(memory.percent),
    }


def read_os_info(root: Path) -> Iterator[Columns]:
    """Yield the `osinfo` inventory row: distribution, kernel and host name."""
    text = read_optional_text(root / "etc/os-release") or read_optional_text(root / "usr/lib/os-release")
    values, distribution, kernel = parse_os_release_variables(text), decode_os_release(text), os.uname()
    yield {
        "os_name": values.get("NAME") or kernel.sysname,
        "os_platform": values.get("ID", "linux"),
        "os_version": distribution.version if distribution else "",
        "os_codename": values.get("VERSION_CODENAME", ""),
        **dict(
            zip(("os_major", "os_minor", "os_patch"), values.get("VERSION_ID", "").split("."), strict=False)
        ),
        "hostname": (root != Path("/") and read_optional_text(root / "etc/hostname")) or kernel.nodename,
        "architecture": kernel.machine,
        "sysname": kernel.sysname,
        "release": kernel.release,
        "version": kernel.version,
    }


def read_processes() -> Iterator[Columns]:
    """Yield a `processes` inventory row for each running process."""
    names, booted = OwnerNames(), int(psutil.boot_time())
    for pid in psutil.pids():
        # it ended, or is hidden
        with contextlib.suppress(FileNotFoundError, ProcessLookupError, PermissionError):
            yield _read_process_inventory_row(pid, names, booted)


def _read_process_inventory_row(pid: int, owner_names: OwnerNames, boot_time: int) -> Columns:
    head, _, tail = read_required_text(f"/proc/{pid}/stat").rpartition(")")  # the name may hold parentheses
    fields = dict(enumerate(tail.split(), 3))
    status = next(parse_paragraphs(read_required_text(f"/proc/{pid}/status")))
    size, resident, share = map(int, read_required_text(f"/proc/{pid}/statm").split()[:3])
    with Path(f"/proc/{pid}/cmdline").open("rb") as file:
        command, *arguments = os.fsdecode(file.read(MAX_TEXT_CHARS)).rstrip("\0").split("\0")
    users = (owner_names.user(int(uid)) for uid in status["Uid"].split())
    groups = (owner_names.group(int(gid)) for gid in status["Gid"].split())
    page_kib = os.sysconf("SC_PAGE_SIZE") // 1024
    return {
        "pid": str(pid),
        "tgid": pid,
        "name": head.partition("(")[2],
        "state": fields[3],
        "cmd": command,
        "argvs": " ".join(arguments),
        "start_time": boot_time + int(fields[22]) // os.sysconf("SC_CLK_TCK"),
        "size": size,
        "share": share,
        "vm_size": size * page_kib,
        "resident": resident * page_kib,
        **{name: int(fields[number]) for name, number in _STAT_FIELDS.items()},
        **dict(zip(("ruser", "euser", "suser"), users, strict=False)),
        **dict(zip(("rgroup", "egroup", "sgroup", "fgroup"), groups, strict=False)),
    }


def parse_systemd_services(output: str) -> Iterator[Columns]:
    """Yield a `services` inventory row for each service in the output of `systemctl show`."""
    for unit in parse_paragraphs(output, "="):
        if unit.get("Id") and unit.get("LoadState") != "not-found":
            name, program = (
                unit["Id"].removesuffix(".service"),
                re.search("path=(.*?) ;", unit.get("ExecStart", "")),
            )
            yield {
                "service_id": name,
                "service_name": name,
                "process_pid": parse_whole_number(unit.get("MainPID", "")) or 0,
                "process_executable": program[1] if program else UNKNOWN,
                **{column: unit.get(member) or UNKNOWN for member, column in _SERVICE_TEXTS.items()},
            }
