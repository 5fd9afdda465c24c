"""Chooses the settings of an existing manager that its successor needs, and names the others. Pure."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass, replace
from posixpath import normpath

from garrison.config.xml import XmlElement, encode_element
from garrison.filesync.manifest import shared_file_kind

STOCK_FOLDERS = {
    "ruleset/decoders": "etc/decoders",
    "ruleset/rules": "etc/rules",
    "ruleset/lists": "etc/lists",
}
"""Folder of the stock ruleset in a manager's home -> the folder that is shared by all nodes."""

IMPORTED_SECTIONS = ("command", "active-response", "alerts")
"""Sections of `ossec.conf` that are imported as they are."""

OWN_ROOTS = "8001-roots.xml"
"""The starter ruleset's root rules for event categories. The stock ruleset has its own."""

GLOBAL_OPTIONS = ("white_list", "agents_disconnection_time", "agents_disconnection_alert_time")
ARCHIVE_OPTIONS = ("logall", "logall_json")
PATH_OPTIONS = ("decoder_dir", "rule_dir", "decoder_include", "rule_include", "list")


@dataclass(frozen=True, slots=True)
class FormerConfig:
    """The sections of the former manager's `ossec.conf`, in their order."""

    sections: tuple[XmlElement, ...] = ()

    def agent_option(self, name: str, default: str) -> str:
        """Return an option of the `<remote>` block for agents, such as `port`."""
        return _get_last_value(
            [remote for remote in self._find_sections("remote") if not _is_syslog(remote)], name, default
        )

    def enroll_port(self) -> str:
        """Return the port for enrollment."""
        return _get_last_value(self._find_sections("auth"), "port", "1515")

    def syslog_listeners(self) -> list[XmlElement]:
        """Return the `<remote>` blocks for syslog senders."""
        return [remote for remote in self._find_sections("remote") if _is_syslog(remote)]

    def event_ports(self) -> set[str]:
        """Return the ports for agents and syslog senders, such as `1514/tcp`."""
        ports = set()
        for remote in self._find_sections("remote"):
            port, protocols = ("514", "udp") if _is_syslog(remote) else ("1514", "tcp")
            for protocol in _get_last_value([remote], "protocol", protocols).lower().split(","):
                ports.add(f"{_get_last_value([remote], 'port', port)}/{protocol.strip()}")
        return ports

    def excluded(self) -> set[str]:
        """Return the names and paths of excluded rule and decoder files."""
        return {option.text for option in self._find_options("ruleset") if option.name.endswith("_exclude")}

    def unshared_ruleset_paths(self) -> list[str]:
        """Return the paths in `<ruleset>` that lie outside the shared folders. Their files are not imported."""
        return [
            option.text for option in self._find_options("ruleset") if _rewrite_ruleset_path(option) is None
        ]

    def options_not_imported(self, *, has_ports: bool) -> dict[str, list[str]]:
        """Return the names of the options that are not imported, by section. `has_ports` is True for a new home."""
        taken: dict[str, tuple[str, ...]] = {"global": (*GLOBAL_OPTIONS, *ARCHIVE_OPTIONS)}
        if has_ports:
            taken |= {"remote": ("connection", "port", "protocol"), "auth": ("port",)}
        names_by_section: dict[str, set[str]] = {}
        for section in self.sections:
            if section.name not in (*IMPORTED_SECTIONS, "ruleset") and not (
                has_ports and _is_syslog(section)
            ):
                title = f"{section.name} {section.attributes.get('name', '')}".strip()
                names = {option.name for option in section.children}.difference(taken.get(section.name, ()))
                names_by_section.setdefault(title, set()).update(names)
        return {title: sorted(names) for title, names in names_by_section.items() if names}

    def common_sections(self, *, has_stock_rules: bool) -> list[XmlElement]:
        """Return the sections about alerts, archives, rules and responses. They hold for all nodes."""
        general = [
            option
            for option in self._find_options("global")
            if option.name in GLOBAL_OPTIONS or (option.name in ARCHIVE_OPTIONS and option.text == "yes")
        ]
        moved = filter(None, map(_rewrite_ruleset_path, self._find_options("ruleset")))
        ruleset = [option for option in moved if option.text not in STOCK_FOLDERS.values()]
        if has_stock_rules:
            ruleset.append(XmlElement("rule_exclude", 0, text=OWN_ROOTS))
        return [
            *(section for section in self.sections if section.name in IMPORTED_SECTIONS),
            XmlElement("global", 0, children=general),
            XmlElement("ruleset", 0, children=ruleset),
        ]

    def _find_sections(self, name: str) -> list[XmlElement]:
        return [section for section in self.sections if section.name == name]

    def _find_options(self, name: str) -> list[XmlElement]:
        return [option for section in self._find_sections(name) for option in section.children]


def format_sections(sections: Iterable[XmlElement]) -> str:
    """Return the sections as XML text, without the empty ones."""
    return "\n\n".join(encode_element(section, indent="  ") for section in sections if section.children)


def append_imported_sections(text: str, former: FormerConfig, *, has_stock_rules: bool) -> str:
    """Return the `ossec.conf` of a new node, followed by the imported sections."""
    imported = format_sections(
        [*former.common_sections(has_stock_rules=has_stock_rules), *former.syslog_listeners()]
    )
    if not imported:
        return text
    return f"{text}\n<!-- Imported from the former manager -->\n<ossec_config>\n\n{imported}\n\n</ossec_config>\n"


def _get_last_value(sections: Iterable[XmlElement], name: str, default: str) -> str:
    return [default, *(option.text for section in sections for option in section.named(name))][-1]


def _is_syslog(remote: XmlElement) -> bool:
    return _get_last_value([remote], "connection", "secure") == "syslog"


def _rewrite_ruleset_path(option: XmlElement) -> XmlElement | None:
    """Return an option of `<ruleset>` with the path of the imported files; None when they are not imported."""
    if option.name not in PATH_OPTIONS:
        return option
    path = normpath(option.text)
    if "/" not in path and not option.name.endswith("_dir"):  # a bare name means a stock file
        path = f"ruleset/{'decoders' if option.name == 'decoder_include' else 'rules'}/{path}"
    for folder, place in STOCK_FOLDERS.items():
        if f"{path}/".startswith(f"{folder}/"):
            path = place + path.removeprefix(folder)
    return replace(option, text=path) if shared_file_kind(f"{path}/file") else None
