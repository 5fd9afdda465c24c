"""Runs the engine of a member node as a child process: starts, watches, restarts and ends it.

    queue/engine/engine.conf   written at every start
    queue/engine/engine.pid    written by the engine; identifies a stale engine of this home
    queue/engine/data/         its data
    queue/engine/tls/          its certificate, see `identity.certificates`
    queue/engine/issued.json   the valid identities of restricted nodes, see `identity.restricted_nodes`
    logs/engine.log            its own log, which it rotates; important events are also in logs/cluster.log

When a single member gets two companions, the replicated engine cannot use the old data. The data is then moved to
`queue/engine/data.alone`, and the node fills the new engine from its copies (see `cluster.joining`).
"""

from __future__ import annotations

import asyncio
import errno
import os
import signal
import socket
from collections.abc import Sequence
from dataclasses import replace
from enum import Enum
from itertools import count
from pathlib import Path

from garrison.coordination.identity.certificates import IdentityFiles
from garrison.coordination.identity.restricted_nodes import RestrictedNode, decode_view, encode_view
from garrison.coordination.nats.conf import EngineSettings, format_host_port, render_engine_conf
from garrison.coordination.nats.log import EngineEvent, LogEvent, parse_log_line
from garrison.coordination.nats.program import ServerProgram, find_server
from garrison.core.clock import Clock
from garrison.core.entropy import Entropy
from garrison.core.errors import PeerError, StoreError
from garrison.core.files import write_atomic
from garrison.core.limits.rate import RateLimit
from garrison.core.log import ClusterAdapter, printable
from garrison.core.process import describe_exit_code, die_with_parent
from garrison.core.tasks import Backoff, Stop, first_of, pause, start

log = ClusterAdapter("Engine", "Main")

GRACE_S = 10.0
"""Time from SIGTERM to SIGKILL; the engine usually ends in less than a second."""

STEADY_S = 60.0
"""Running time after which the next restart is fast again."""

RENEW_AFTER_S = 1.0
"""Time for the answer to the command that requested the restart."""

_LOOK_INTERVAL_S = 0.5

_MAX_LOG_BYTES = 256 << 10
"""Part of a log that is read at once."""

FOREIGN_FOR_S = 5.0
"""Members retry each second."""


class EngineState(Enum):
    """The state of the engine process."""

    STOPPED = "stopped"
    PORT_TAKEN = "its port is taken"
    STARTING = "starting"
    READY = "ready"
    FAILED = "failed, will be started again"


class NatsServer:
    """One supervised engine member."""

    def __init__(
        self,
        settings: EngineSettings,
        files: IdentityFiles,
        *,
        clock: Clock,
        entropy: Entropy,
        program: ServerProgram | None = None,
    ) -> None:
        self.settings = settings
        self.starts = 0
        self._files = files
        self._clock = clock
        self._backoff = Backoff(entropy, first_s=0.5, max_s=30.0)
        self._program = program or find_server()
        self._process: asyncio.subprocess.Process | None = None
        self._state = EngineState.STOPPED
        self._why = ""
        self._issued: tuple[RestrictedNode, ...] = ()
        self._foreign_at: dict[str, float] = {}
        self._log_limit = RateLimit(burst=3, per_s=1 / 60)
        self._renew_at: float | None = None
        self._quit = Stop()

    def state(self) -> EngineState:
        """The present state."""
        return self._state

    def why(self) -> str:
        """The reason of the present state; empty when there is none."""
        return self._why

    def pid(self) -> int | None:
        """The process id; None while no engine runs."""
        return self._process.pid if self._process is not None else None

    def admit(self, issued: Sequence[RestrictedNode]) -> None:
        """Accepts exactly these restricted nodes from now on, and disconnects all others. `StoreError`."""
        wanted = tuple(sorted(issued, key=lambda each: each.id))
        if wanted == self._issued:
            return
        self._issued = wanted
        write_atomic(self.settings.issued_path, encode_view(wanted), 0o600)
        self._write_conf()
        self.reload()

    def change_members(self, members: tuple[str, ...]) -> None:
        """Sets the members, including this one. Connections between remaining members continue."""
        self.settings = replace(self.settings, members=members)
        self._write_conf()
        self.reload()

    def retire(self) -> None:
        """Ends the engine for good, because this member leaves the cluster. Its data is kept in another folder."""
        self._quit.set()

    def reload(self) -> None:
        """Makes the engine read its configuration and certificates again. Connections that are still allowed
        continue."""
        if self._process is not None and self._process.returncode is None:
            self._process.send_signal(signal.SIGHUP)

    def renew(self) -> None:
        """Restarts the engine soon. A reload would keep connections that are not allowed any more."""
        self._renew_at = self._clock.monotonic() + RENEW_AFTER_S

    def is_renewed(self) -> bool:
        """False from `renew` until the new process is ready."""
        return self._renew_at is None and self._state is EngineState.READY

    async def run(self, stop: Stop) -> None:
        """Keeps the engine running until `stop`, then ends it. No engine runs when this returns.

        Raises `ConfigError` or `StoreError` for faults that no restart repairs.
        """
        self._prepare()
        log.info("The cluster engine is %s", self._program)
        await terminate_stale_server(self.settings, self._clock)
        quitting = start(self._quit_on_stop(stop), name="engine.quit")
        try:
            while not self._quit.is_set():
                await self._run_once(self._quit)
                if not self._quit.is_set():
                    await pause(self._clock, self._backoff.next_s(), self._quit)
        finally:
            quitting.cancel()
            await asyncio.gather(quitting, return_exceptions=True)
            await self._terminate_child()
            self._set_state(EngineState.STOPPED)
        if not stop.is_set():
            put_data_aside(self.settings.folder, "left")
            await stop.wait()

    async def _quit_on_stop(self, stop: Stop) -> None:
        await stop.wait()
        self._quit.set()

    def _prepare(self) -> None:
        settings = self.settings
        try:
            settings.folder.mkdir(mode=0o700, parents=True, exist_ok=True)
            settings.log_path.parent.mkdir(parents=True, exist_ok=True)
        except OSError as error:
            raise StoreError(str(settings.folder), error.strerror or str(error)) from error
        self._issued = _read_issued(settings.issued_path)
        self._write_conf()
        self._keep_lone_data()

    def _write_conf(self) -> None:
        text = render_engine_conf(self.settings, self._files, self._issued)
        write_atomic(self.settings.conf_path, text.encode(), 0o600)

    def _keep_lone_data(self) -> None:
        """Moves the data of a single member away before the replicated engine starts.

        The replicated engine would delete streams that its new cluster does not know.
        """
        settings = self.settings
        layout, wanted = settings.folder / "layout", "replicated" if settings.is_clustered else "alone"
        present = layout.read_text("ascii").strip() if layout.exists() else wanted
        if present != wanted:
            put_data_aside(self.settings.folder, present)
        write_atomic(layout, wanted.encode())

    async def _run_once(self, stop: Stop) -> None:
        """Starts the engine and watches it until it ends or `stop`."""
        if taken := find_port_in_use(self.settings):
            self._set_state(EngineState.PORT_TAKEN, f"{taken} is in use by another program")
            return
        began = self._clock.monotonic()
        tail = _Tail(self.settings.log_path)
        try:
            self._process = await self._spawn()
        except OSError as error:
            self._set_state(EngineState.FAILED, f"{self._program.path}: {error.strerror}")
            return
        self.starts += 1
        self._set_state(EngineState.STARTING)
        ended = start(self._process.wait(), name="engine.wait")
        try:
            while not (stop.is_set() or ended.done() or self._is_to_renew()):
                await first_of(ended, pause(self._clock, _LOOK_INTERVAL_S, stop))
                self._handle_lines(tail.read())
        finally:
            ended.cancel()
            await asyncio.gather(ended, return_exceptions=True)
        if self._is_to_renew() and not stop.is_set():
            self._set_state(
                EngineState.STOPPED, "it restarts, so that all connected nodes authenticate again"
            )
            await self._terminate_child()
            self._renew_at = None
            self._backoff.reset()
            return
        if stop.is_set() or self._process.returncode is None:
            return
        self._handle_lines(tail.read())
        why = self._why if self._state is EngineState.FAILED else ""
        self._set_state(EngineState.FAILED, why or describe_exit_code(self._process.returncode))
        self._process = None
        if self._clock.monotonic() - began >= STEADY_S:
            self._backoff.reset()

    def _is_to_renew(self) -> bool:
        return self._renew_at is not None and self._clock.monotonic() >= self._renew_at

    async def _spawn(self) -> asyncio.subprocess.Process:
        words = self.settings.log_path.open("ab")
        try:
            return await asyncio.create_subprocess_exec(
                str(self._program.path),
                "-c",
                str(self.settings.conf_path),
                stdin=asyncio.subprocess.DEVNULL,
                stdout=words,
                stderr=words,
                start_new_session=True,
                preexec_fn=die_with_parent(),
            )
        finally:
            words.close()

    def _handle_lines(self, lines: list[str]) -> None:
        for line in lines:
            if (event := parse_log_line(line)) is not None:
                self._handle_event(event)

    def foreign_members(self) -> list[str]:
        """Return the members that have just shown the certificate of another cluster."""
        since = self._clock.monotonic() - FOREIGN_FOR_S
        return sorted(member for member, at in self._foreign_at.items() if at > since)

    def _find_member_by_address(self, address: str) -> str:
        """The log has addresses only. Where members have host names, any peer may be one of them."""
        members = self.settings.members
        if address in members:
            return address
        return (
            "a peer"
            if any(":" not in member_host and member_host.strip("0123456789.") for member_host in members)
            else ""
        )

    def _handle_event(self, event: LogEvent) -> None:
        if event.kind is EngineEvent.READY:
            self._set_state(EngineState.READY)
            return
        if event.kind is EngineEvent.FAILED:
            self._set_state(EngineState.FAILED, printable(event.detail, 300))
            return
        if event.kind is EngineEvent.FOREIGN_KEY and (member := self._find_member_by_address(event.peer)):
            self._foreign_at[member] = self._clock.monotonic()
        if not self._log_limit.allows(f"{event.kind.name} {event.peer}", self._clock.monotonic()):
            return
        peer = f" ({event.peer})" if event.peer else ""
        detail = f": {printable(event.detail, 300)}" if event.detail else ""
        log.error("%s%s%s", event.kind.value, peer, detail)

    def _set_state(self, state: EngineState, why: str = "") -> None:
        if (state, why) == (self._state, self._why):
            return
        self._state, self._why = state, why
        where = format_host_port(self.settings.bind_address, self.settings.port)
        bad = state in (EngineState.FAILED, EngineState.PORT_TAKEN)
        tell = log.error if bad else log.info
        tell("The cluster engine on %s: %s%s", where, state.value, f": {why}" if why else "")

    async def _terminate_child(self) -> None:
        process = self._process
        if process is None or process.returncode is not None:
            self._process = None
            return
        process.terminate()
        try:
            await first_of(process.wait(), self._clock.sleep(GRACE_S))
        finally:
            if process.returncode is None:
                log.error("The cluster engine did not end within %d s and is killed", GRACE_S)
                process.kill()
            await process.wait()
            self._process = None


def put_data_aside(folder: Path, what: str) -> None:
    """Moves the data in an engine's `folder` to `data.WHAT`; an earlier one gets a number. `StoreError`."""
    data, kept = folder / "data", folder / f"data.{what}"
    if not data.exists():
        return
    try:
        if kept.exists():
            kept.rename(next(path for n in count(1) if not (path := folder / f"{kept.name}.{n}").exists()))
        data.rename(kept)
    except OSError as error:
        raise StoreError(str(data), error.strerror or str(error)) from error
    log.warning("The members changed: the engine's former data (%s) is kept in %s", what, kept)


def has_replicated_data(folder: Path) -> bool:
    """True when an engine's `folder` has the data of one of several members; False when it cannot be read."""
    try:
        return (folder / "layout").read_bytes().strip() == b"replicated" and (folder / "data").exists()
    except OSError:
        return False


def take_lone_data_back(folder: Path) -> None:
    """Undoes the move of a single member's data to `data.alone`, if the engine has not run alone since. `StoreError`."""
    layout, kept = folder / "layout", folder / "data.alone"
    try:
        if not kept.exists() or not layout.exists() or layout.read_bytes().strip() != b"replicated":
            return
        put_data_aside(folder, "replicated")
        layout.unlink()  # first, or a start after a crash would move the returned data away again
        kept.rename(folder / "data")
    except OSError as error:
        raise StoreError(str(kept), error.strerror or str(error)) from error
    log.warning("This node is the only member again: the engine goes on with its former data")


def _read_issued(path: Path) -> tuple[RestrictedNode, ...]:
    """The identities of the last run; none when the file is missing or damaged, because the engine brings them again."""
    try:
        return decode_view(path.read_bytes()) if path.is_file() else ()
    except (OSError, PeerError) as error:
        log.error("%s: %s; restricted nodes can connect again once the engine runs", path, error)
        return ()


def find_port_in_use(settings: EngineSettings) -> str | None:
    """`address:port` of the first port that another program uses; None when all are free."""
    ports = [settings.port, settings.engine_port] if settings.is_clustered else [settings.port]
    family = socket.AF_INET6 if ":" in settings.bind_address else socket.AF_INET
    for port in ports:
        with socket.socket(family, socket.SOCK_STREAM) as probe:
            probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            try:
                probe.bind((settings.bind_address, port))
            except OSError as error:
                if error.errno == errno.EADDRINUSE:
                    return format_host_port(settings.bind_address, port)
    return None


async def terminate_stale_server(settings: EngineSettings, clock: Clock) -> None:
    """Ends an engine of this home that survived its node. It ends no other process."""
    pid = _find_stale_pid(settings)
    if pid is None:
        return
    log.warning("A stale cluster engine of this home (pid %d) is ended first", pid)
    for number in (signal.SIGTERM, signal.SIGKILL):
        try:
            os.kill(pid, number)
        except ProcessLookupError:
            return
        for _ in range(int(GRACE_S / 0.1)):
            await clock.sleep(0.1)
            if _find_stale_pid(settings) != pid:
                return


def _find_stale_pid(settings: EngineSettings) -> int | None:
    """The pid of a running engine with the configuration file of this home, from the pid file."""
    try:
        pid = int(settings.pid_path.read_text("ascii"))
        words = Path(f"/proc/{pid}/cmdline").read_bytes().split(b"\0")
    except (OSError, ValueError):
        return None
    return pid if os.fsencode(settings.conf_path) in words else None


class _Tail:
    """New whole lines of a log that its writer may rotate."""

    def __init__(self, path: Path) -> None:
        self._path = path
        self._rest = b""
        self._inode, self._position = self._end()

    def _end(self) -> tuple[int, int]:
        try:
            status = self._path.stat()
        except OSError:
            return 0, 0
        return status.st_ino, status.st_size

    def read(self) -> list[str]:
        """The lines since the last call. After a flood only the last _MAX_LOG_BYTES are read."""
        inode, size = self._end()
        if inode != self._inode or size < self._position:
            self._inode, self._position, self._rest = inode, 0, b""
        if size == self._position:
            return []
        begin = max(self._position, size - _MAX_LOG_BYTES)
        try:
            with self._path.open("rb") as file:
                file.seek(begin)
                data = self._rest + file.read(size - begin)
        except OSError:
            return []
        self._position = size
        *lines, self._rest = data.split(b"\n")
        self._rest = self._rest[-4096:]
        return [line.decode("utf-8", "backslashreplace") for line in lines]
