"""The configuration of the scanning modules as `getconfig` shows it. Pure. Source: docs/protocol/agent-channel.md 7.1."""

from __future__ import annotations

from garrison.config.sections.scans import (
    FILE_CHECKS,
    INVENTORY_PARTS,
    DirectoryConfig,
    ScansConfig,
    SyscheckConfig,
)


def format_scan_config_sections(target: str, config: ScansConfig) -> dict[str, object]:
    """Return the `getconfig` responses of the scan module `target`, keyed by section.

    The result is empty if that module is not configured.
    """
    if target == "syscheck" and config.syscheck is not None:
        return {"syscheck": {"syscheck": _format_syscheck_config(config.syscheck)}}
    if target == "wmodules" and (modules := _format_wmodules_config(config)):
        return {"wmodules": {"wmodules": modules}}
    return {}


def _format_yes_no_flags(**flags: bool) -> dict[str, object]:
    return {name: "yes" if is_on else "no" for name, is_on in flags.items()}


def _format_wmodules_config(config: ScansConfig) -> list[object]:
    modules: list[object] = []
    if (inventory := config.syscollector) is not None:
        parts = {part: part in inventory.parts for part in INVENTORY_PARTS} | {
            "scan-on-start": inventory.scan_on_start
        }
        flags = _format_yes_no_flags(disabled=inventory.disabled, ports_all=inventory.all_ports, **parts)
        modules.append(
            {"syscollector": flags | {"interval": inventory.interval_s, "sync_max_eps": inventory.max_eps}}
        )
    if (sca := config.sca) is not None:
        flags = _format_yes_no_flags(enabled=not sca.disabled, scan_on_start=sca.scan_on_start)
        policies = [policy.path for policy in sca.policies if policy.enabled]
        modules.append({"sca": flags | {"interval": sca.interval_s, "policies": policies}})
    return modules


def _format_syscheck_config(config: SyscheckConfig) -> dict[str, object]:
    skipped = {f"skip_{kind}": kind in config.skipped for kind in sorted(SyscheckConfig().skipped)}
    synchronization = {"interval": config.sync_interval_s, "max_eps": config.sync_max_eps}
    return _format_yes_no_flags(disabled=config.disabled, scan_on_start=config.scan_on_start, **skipped) | {
        "frequency": config.frequency_s,
        "file_limit": _format_yes_no_flags(enabled=config.file_limit > 0) | {"entries": config.file_limit},
        "directories": [_format_syscheck_directory(directory) for directory in config.directories],
        "ignore": config.ignore.prefixes,
        "ignore_sregex": config.ignore.patterns,
        "nodiff": config.nodiff.prefixes,
        "synchronization": _format_yes_no_flags(enabled=config.sync_interval_s > 0) | synchronization,
        "max_eps": config.max_eps,
    }


def _format_syscheck_directory(config: DirectoryConfig) -> dict[str, object]:
    options = {f"check_{name}": name in config.checks for name in FILE_CHECKS} | {
        "realtime": config.realtime,
        "check_whodata": config.whodata,
        "report_changes": config.report_changes,
        "follow_symbolic_link": config.follow_symbolic_link,
    }
    return {
        "opts": [name for name, is_on in options.items() if is_on],
        "dir": config.path,
        "recursion_level": config.recursion_level,
        **{name: text for name, text in (("restrict", config.restrict), ("tags", config.tags)) if text},
    }
