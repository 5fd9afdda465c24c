"""The agent's configuration from disk: its own `ossec.conf`, then the `agent.conf` of its groups."""

from __future__ import annotations

import os
from pathlib import Path

from garrison.agent.identity import Distribution, System, config_profile, decode_os_release, uname_text
from garrison.agent.store import read_text
from garrison.config import agent_conf
from garrison.config.agent_conf import AgentIdentity, InvalidAgentConf
from garrison.config.home import Home
from garrison.config.model import AgentConfig
from garrison.config.reader import load_agent
from garrison.core.errors import Diagnostic


def load_config(
    root: Path, name: str, uname: str, *, strict: bool = False
) -> tuple[AgentConfig, tuple[Diagnostic, ...]]:
    """The configuration and its warnings. Raises `ConfigError` for errors in `ossec.conf`.

    An `agent.conf` with errors is ignored and reported, or raised as `InvalidAgentConf` when `strict`.
    """
    home = Home(root)
    loaded = load_agent(home)
    config, warnings = loaded.config, loaded.warnings
    if not config.internal.agent_remote_conf or not home.agent_conf.is_file():
        return config, warnings
    identity = AgentIdentity(name=name, os=uname, profile=config.client.config_profile)
    text = home.agent_conf.read_text("utf-8", "replace")
    try:
        config, more = agent_conf.apply_agent_conf(config, text, identity, str(home.agent_conf))
    except InvalidAgentConf as error:
        if strict:
            raise
        more = error.faults
    return config, (*warnings, *more)


def detect_uname(version: str) -> str:
    """Description of this host for keepalives; `version` is the protocol level, such as `v4.14.7`."""
    name = os.uname()
    system = System(
        sysname=name.sysname,
        nodename=name.nodename,
        release=name.release,
        version=name.version,
        machine=name.machine,
    )
    return uname_text(system, _read_distribution(), version)


def detect_profile() -> str:
    """The `<config-profile>` of this host; empty where its system does not name itself."""
    return config_profile(_read_distribution())


def _read_distribution() -> Distribution | None:
    text = read_text(Path("/etc/os-release")) or read_text(Path("/usr/lib/os-release"))
    return decode_os_release(text) if text else None
