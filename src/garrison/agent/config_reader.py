"""Loads the agent's configuration from disk: the local `ossec.conf`, then the `agent.conf` of its groups."""

from __future__ import annotations

import os
from pathlib import Path

from garrison.agent.identity import (
    Distribution,
    UnameInfo,
    decode_os_release,
    format_config_profile,
    format_uname_line,
)
from garrison.agent.store import read_text
from garrison.config import agent_conf
from garrison.config.agent_conf import AgentIdentity, InvalidAgentConf
from garrison.config.home import Home
from garrison.config.model import AgentConfig
from garrison.config.reader import load_agent_config
from garrison.core.errors import Diagnostic


def load_config(
    root: Path, agent_name: str, uname: str, *, strict: bool = False
) -> tuple[AgentConfig, tuple[Diagnostic, ...]]:
    """Load `ossec.conf` and the shared `agent.conf`, and return the configuration with its warnings.

    Raises `ConfigError` for errors in `ossec.conf`.

    An invalid `agent.conf` is ignored, and its errors are returned as warnings. With `strict`, it raises
    `InvalidAgentConf` instead.
    """
    home = Home(root)
    loaded = load_agent_config(home)
    config, warnings = loaded.config, loaded.warnings
    if not config.internal.agent_remote_conf or not home.agent_conf.is_file():
        return config, warnings
    identity = AgentIdentity(name=agent_name, os=uname, profile=config.client.config_profile)
    text = home.agent_conf.read_text("utf-8", "replace")
    try:
        config, agent_conf_warnings = agent_conf.apply_agent_conf(
            config, text, identity, str(home.agent_conf)
        )
    except InvalidAgentConf as error:
        if strict:
            raise
        agent_conf_warnings = error.faults
    return config, (*warnings, *agent_conf_warnings)


def detect_os_description(protocol_version: str) -> str:
    """Return the operating system description that keepalives report.

    `protocol_version` is the Wazuh protocol version, such as `v4.14.7`.
    """
    name = os.uname()
    system = UnameInfo(
        sysname=name.sysname,
        nodename=name.nodename,
        release=name.release,
        version=name.version,
        machine=name.machine,
    )
    return format_uname_line(system, _read_distribution(), protocol_version)


def detect_config_profile() -> str:
    """Return the `<config-profile>` value for this host's distribution, or an empty string if the distribution is
    unknown.
    """
    return format_config_profile(_read_distribution())


def _read_distribution() -> Distribution | None:
    text = read_text(Path("/etc/os-release")) or read_text(Path("/usr/lib/os-release"))
    return decode_os_release(text) if text else None
