"""Parses the package records of dpkg, rpm, apk, pip and npm into inventory rows. Pure.

`source` has dpkg's form for all three package managers: blank when the source has the package's name and version, else
`NAME` or `NAME (VERSION)`. Stock agents send none for rpm and apk, although advisories name source packages.
Sources: docs/protocol/host-states.md 1.1; deb822(5); rpm(8), query formats; Alpine's description of the installed
database.
"""

from __future__ import annotations

from collections.abc import Iterator

from garrison.agent.inventory.tables import UNKNOWN, Columns
from garrison.config.sections.reading import parse_whole_number

_RPM_TAGS = "NAME EPOCHNUM VERSION RELEASE ARCH LONGSIZE INSTALLTIME VENDOR GROUP SOURCERPM SUMMARY".split()
RPM_QUERY_FORMAT = "\x1f".join(f"%{{{tag}}}" for tag in _RPM_TAGS) + "\x1e"
_TEXTS = "architecture description groups install_time location priority source vendor version".split()


def build_package_row(package_format: str, name: str, size_bytes: int, /, **texts: str | None) -> Columns:
    """Build a `packages` inventory row, with UNKNOWN in the missing text columns."""
    filled_columns = {column: text for column, text in texts.items() if text}
    return {
        **dict.fromkeys(_TEXTS, UNKNOWN),
        **filled_columns,
        "format": package_format,
        "name": name,
        "size": size_bytes,
    }


def parse_paragraphs(text: str, separator: str = ":") -> Iterator[dict[str, str]]:
    """Yield the `name: value` fields of each blank-line-separated paragraph.

    Only the first line of a multi-line field is retained.
    """
    for paragraph in text.split("\n\n"):
        lines = (line.partition(separator) for line in paragraph.split("\n") if line[:1] not in " \t")
        yield {name: value.strip() for name, _, value in lines}


def parse_dpkg_packages(status_text: str) -> Iterator[Columns]:
    """Yield an inventory row for each package in dpkg's status file whose files are on disk, even in the middle of an
    upgrade.
    """
    for fields in parse_paragraphs(status_text):
        if "Package" in fields and not fields.get("Status", "").endswith(("not-installed", "config-files")):
            yield build_package_row(
                "deb",
                fields["Package"],
                1024 * (parse_whole_number(fields.get("Installed-Size", "")) or 0),
                version=fields.get("Version"),
                architecture=fields.get("Architecture"),
                source=fields.get("Source"),
                vendor=fields.get("Maintainer"),
                groups=fields.get("Section"),
                priority=fields.get("Priority"),
                multiarch=fields.get("Multi-Arch"),
                description=fields.get("Description"),
            )


def parse_apk_packages(database_text: str) -> Iterator[Columns]:
    """Yield an inventory row for each package in apk's database of installed packages."""
    for fields in parse_paragraphs(database_text):
        if "P" in fields:
            yield build_package_row(
                "apk",
                fields["P"],
                parse_whole_number(fields.get("I", "")) or 0,
                version=fields.get("V"),
                architecture=fields.get("A"),
                source=None if fields.get("o") == fields["P"] else fields.get("o"),
                vendor="Alpine Linux",  # as stock agents; the database names no vendor
                description=fields.get("T"),
            )


def parse_rpm_packages(output: str) -> Iterator[Columns]:
    """Yield an inventory row for each package that rpm printed in RPM_QUERY_FORMAT.

    The signing keys that rpm also lists are skipped.
    """
    for record in output.split("\x1e"):
        values = ["" if field == "(none)" else field for field in record.split("\x1f", len(_RPM_TAGS) - 1)]
        if len(values) < len(_RPM_TAGS) or values[0] == "gpg-pubkey":
            continue
        name, epoch, version, release, architecture, size, installed, vendor, group, file, summary = values
        source, *source_version = file.rsplit(".", 2)[0].rsplit("-", 2)
        if source_version not in ([], [version, release]):
            source += f" ({'-'.join(source_version)})"
        yield build_package_row(
            "rpm",
            name,
            parse_whole_number(size) or 0,
            version=f"{epoch}:{version}-{release}".removeprefix("0:"),
            architecture=architecture,
            source=None if source == name else source,
            vendor=vendor,
            groups=group,
            install_time=installed,
            description=summary,
        )
