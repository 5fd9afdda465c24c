"""The sections whose work a site's own stock scripts do, and the choice of the reader for each cloud section. Pure.

A table for each element maps its options to the script's arguments.
Source: src/wazuh_modules/wm_aws.c, wm_azure.c, wm_gcp.c and wm_docker.c of Wazuh 4.14.7.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from typing import Protocol

from garrison.config.options import FLAG, OWN_TEXT, TEXT, Option, duration_type
from garrison.config.sections import cloud
from garrison.config.sections.cloud import report_missing
from garrison.config.sections.local import CommandWodleConfig
from garrison.config.sections.reading import Section
from garrison.config.sections.schedule import ScheduleConfig, read_schedule
from garrison.config.xml import XmlElement
from garrison.core.times import DAY_S

AWS_SCRIPT, AZURE_SCRIPT = "wodles/aws/aws-s3", "wodles/azure/azure-logs"
GCP_SCRIPT, DOCKER_SCRIPT = "wodles/gcloud/gcloud", "wodles/docker/DockerListener"

TIMEOUT_S = 3600
"""A script without `<timeout>` is killed after this time, and the node's status says so."""


@dataclass(frozen=True, slots=True, kw_only=True)
class ScriptSource:
    """The runs of one section's script. They follow each other, because they share the script's database."""

    commands: tuple[CommandWodleConfig, ...]
    schedule: ScheduleConfig
    is_per_node: bool = False


class CloudSource(Protocol):
    """A `ScriptSource`, or a source of `config.sections.cloud`. Messages to analyzers cannot declare their union."""

    def __hash__(self) -> int: ...


def _parse_table(text: str) -> dict[str, str]:
    """Return the argument for each option. `a=b` maps `<a>` to `--b`, and `a` alone maps it to `--a`."""
    return {word.partition("=")[0]: "--" + word.rpartition("=")[2] for word in text.split()}


_AWS = "aws_profile iam_role_arn iam_role_duration discard_regex=discard-regex sts_endpoint service_endpoint"
_ACCOUNT = "access_key secret_key aws_account_id aws_account_alias only_logs_after regions"
ARGUMENTS = {
    "wodle/bucket": _parse_table(
        f"name=bucket remove_from_bucket=remove {_ACCOUNT} {_AWS} aws_organization_id path=trail_prefix "
        "path_suffix=trail_suffix"
    ),
    "wodle/service": _parse_table(f"{_ACCOUNT} {_AWS} aws_log_groups remove_log_streams=remove-log-streams"),
    "wodle/subscriber": _parse_table(f"sqs_name=queue external_id {_AWS}"),
    "wodle/log_analytics": _parse_table(
        "auth_path=la_auth_path application_id=la_id application_key=la_key tenantdomain=la_tenant_domain"
    ),
    "wodle/log_analytics/request": _parse_table(
        "tag=la_tag query=la_query workspace time_offset=la_time_offset"
    ),
    "wodle/graph": _parse_table(
        "auth_path=graph_auth_path application_id=graph_id application_key=graph_key "
        "tenantdomain=graph_tenant_domain"
    ),
    "wodle/graph/request": _parse_table("tag=graph_tag query=graph_query time_offset=graph_time_offset"),
    "wodle/storage": _parse_table("auth_path=storage_auth_path account_name account_key tag=storage_tag"),
    "wodle/storage/container": _parse_table("blobs time_offset=storage_time_offset path=prefix"),
    "gcp-pubsub": _parse_table(
        "project_id=project subscription_name=subscription_id credentials_file max_messages num_threads"
    ),
    "gcp-bucket/bucket": _parse_table(
        "name=bucket_name credentials_file path=prefix only_logs_after remove_from_bucket=remove"
    ),
}
"""The arguments for the options of each element, by the element's path."""

_SWITCHES = ("remove_from_bucket", "remove_log_streams")

TIMEOUT = Option("timeout", duration_type(), "The time after which a run of the script is killed.", "`1h`")


def list_argument_options(path: str) -> list[Option]:
    """Return the declarations of the options that the element at `path` passes to its script."""
    options = [
        Option(name, FLAG if name in _SWITCHES else TEXT, f"The script's argument `{argument}`.")
        for name, argument in ARGUMENTS[path].items()
    ]
    if "discard_regex" in ARGUMENTS[path]:
        options.append(Option("discard_regex@field", OWN_TEXT, "The script's argument `--discard-field`."))
    return options


def _read_arguments(section: Section, path: str, *required: str, **defaults: str) -> list[str]:
    words = []
    for name, argument in ARGUMENTS[path].items():
        if name in _SWITCHES:
            words += [argument] if section.read_bool(name, False) else []
        elif value := section.read_text(name, defaults.get(name, "")):
            if name == "query":  # the stock daemon removes backslashes, and the script removes the quotes
                value = re.sub(r"\\(.)", r"\1", value)
                value = f"'{value}'" if argument == "--graph_query" else value
            words += [argument, value]
    if "discard_regex" in ARGUMENTS[path]:
        section.allow_attributes("discard_regex", "field")
        if (element := section.find_last_option("discard_regex")) is not None:
            words += ["--discard-field", _require_attribute(Section(element, section.diagnostics), "field")]
    report_missing(section, **{name: section.read_text(name, "") for name in required})
    return words


def _require_attribute(section: Section, name: str) -> str:
    element = section.element
    if not (value := element.attributes.get(name, "")):
        section.diagnostics.add(element.line, f"<{element.name}> has no attribute '{name}'", "add it")
    return value


def _read_timeout(section: Section, default_s: int = TIMEOUT_S) -> int:
    return section.read_duration("timeout", 0) or default_s


def _make_command(tag: str, timeout_s: int, *words: str) -> CommandWodleConfig:
    return CommandWodleConfig(tag=tag.strip(), words=words, timeout_s=timeout_s)


def _needs_script(words: list[str]) -> bool:
    """Return True for a CloudTrail bucket whose files are deleted, or whose role the host's own role assumes."""
    has_keys = "--access_key" in words or "--aws_profile" in words
    return "--remove" in words or ("--iam_role_arn" in words and not has_keys)


def _convert_former_buckets(section: Section) -> None:
    """Turn each `<bucket>NAME</bucket>` into a CloudTrail bucket that has the module's keys.

    Only this old form uses the keys that stand directly in the module.
    """
    children, keys = [], [one for one in section.element.children if one.name in ("access_key", "secret_key")]
    for child in section.element.children:
        if child.name == "bucket" and child.text and not (child.attributes or child.children):
            section.diagnostics.warn(
                child.line,
                "<bucket>NAME</bucket> is deprecated",
                'write <bucket type="cloudtrail"> with <name> instead',
            )
            name = XmlElement("name", child.line, text=child.text)
            child = XmlElement("bucket", child.line, {"type": "cloudtrail"}, [name, *keys])
        children.append(child)
    if children != section.element.children:
        children = [child for child in children if child not in keys]
    section.element = replace(section.element, children=children)


def _read_aws(section: Section) -> list[CloudSource]:
    _convert_former_buckets(section)
    section.warn_options_have_no_effect("remove_from_bucket", "access_key", "secret_key")
    schedule, timeout_s = read_schedule(section, ScheduleConfig(interval_s=60)), _read_timeout(section)
    skip_on_error = section.read_bool("skip_on_error", False)
    trails, commands = list[CloudSource](), []
    for kind, title in (("bucket", "name"), ("service", ""), ("subscriber", "sqs_name")):
        section.allow_attributes(kind, "type")
        for part in section.list_subsections(kind):
            source_type = _require_attribute(part, "type")
            words = _read_arguments(part, f"wodle/{kind}", *filter(None, [title]))
            if kind == "bucket" and source_type == "cloudtrail" and not _needs_script(words):
                trails.append(cloud.read_trail(part, schedule, skip_on_error))
            else:
                if kind == "bucket":
                    part.warn_options_have_no_effect("bucket_region", "late_window")
                words = (
                    [*words, "--type", source_type]
                    if kind == "bucket"
                    else [f"--{kind}", source_type, *words]
                )
                words += ["--skip_on_error"] if skip_on_error else []
                tag = f"aws-s3 {source_type} {part.read_text(title, '') if title else ''}"
                commands.append(_make_command(tag, timeout_s, AWS_SCRIPT, *words))
            part.report_unknown_options()
    report_missing(section, bucket=trails or commands)
    section.report_unknown_options()
    return [*trails, *([ScriptSource(commands=tuple(commands), schedule=schedule)] if commands else [])]


def _read_azure(section: Section) -> list[CloudSource]:
    schedule, timeout_s = read_schedule(section, ScheduleConfig(interval_s=DAY_S)), _read_timeout(section)
    commands: list[CommandWodleConfig] = []
    for kind, child in (("log_analytics", "request"), ("graph", "request"), ("storage", "container")):
        for part in section.list_subsections(kind):
            login = [f"--{kind}", *_read_arguments(part, f"wodle/{kind}", tag=f"storage_{len(commands)}")]
            for request in part.list_subsections(child):
                path = f"wodle/{kind}/{child}"
                if kind == "storage":
                    part.allow_attributes(child, "name")
                    name = _require_attribute(request, "name")
                    words = ["--container", name, *_read_arguments(request, path, blobs="*")]
                    form = request.read_choice("content_type", "text", ("text", "json_file", "json_inline"))
                    words += [] if form == "text" else [f"--{form}"]
                else:
                    name = request.read_text("tag", f"request_{len(commands)}")
                    words = _read_arguments(request, path, "query", tag=name)
                limit_s = _read_timeout(request, timeout_s)
                commands.append(_make_command(f"azure-logs {name}", limit_s, AZURE_SCRIPT, *login, *words))
                request.report_unknown_options()
            part.report_unknown_options()
    report_missing(section, request=commands)
    section.report_unknown_options()
    return [ScriptSource(commands=tuple(commands), schedule=schedule)]


def _read_pubsub(section: Section) -> list[CloudSource]:
    base = ScheduleConfig(interval_s=3600, run_on_start=section.read_bool("pull_on_start", True))
    schedule, required = read_schedule(section, base), ("project_id", "subscription_name", "credentials_file")
    words = _read_arguments(section, "gcp-pubsub", *required, max_messages="100", num_threads="1")
    tag = f"gcp-pubsub {section.read_text('subscription_name', '')}"
    command = _make_command(tag, _read_timeout(section), GCP_SCRIPT, "--integration_type", "pubsub", *words)
    section.ignore_options("logging")
    section.report_unknown_options()
    return [ScriptSource(commands=(command,), schedule=schedule)]


def _read_gcp_buckets(section: Section) -> list[CloudSource]:
    schedule, timeout_s = read_schedule(section, ScheduleConfig(interval_s=3600)), _read_timeout(section)
    section.allow_attributes("bucket", "type")
    commands = []
    for part in section.list_subsections("bucket"):
        words = ["--integration_type", _require_attribute(part, "type")]
        words += _read_arguments(part, "gcp-bucket/bucket", "name", "credentials_file")
        commands.append(
            _make_command(f"gcp-bucket {part.read_text('name', '')}", timeout_s, GCP_SCRIPT, *words)
        )
        part.report_unknown_options()
    report_missing(section, bucket=commands)
    section.ignore_options("logging")
    section.report_unknown_options()
    return [ScriptSource(commands=tuple(commands), schedule=schedule)]


def _read_docker(section: Section) -> list[CloudSource]:
    schedule = read_schedule(section, ScheduleConfig(interval_s=60))
    section.ignore_options("attempts")
    section.report_unknown_options()
    command = _make_command("docker-listener", 0, DOCKER_SCRIPT)
    return [ScriptSource(commands=(command,), schedule=schedule, is_per_node=True)]


_READERS: dict[tuple[str, str], Callable[[Section], Sequence[CloudSource]]] = {
    ("office365", ""): cloud.read_office,
    ("ms-graph", ""): cloud.read_graph,
    ("github", ""): cloud.read_github,
    ("gcp-pubsub", ""): _read_pubsub,
    ("gcp-bucket", ""): _read_gcp_buckets,
    ("wodle", "aws-s3"): _read_aws,
    ("wodle", "azure-logs"): _read_azure,
    ("wodle", "docker-listener"): _read_docker,
}


def _get_reader_key(element: XmlElement) -> tuple[str, str]:
    return element.name, element.attributes.get("name", "") if element.name == "wodle" else ""


def is_cloud_section(element: XmlElement) -> bool:
    """Return True for the section of a collector."""
    return _get_reader_key(element) in _READERS


def read_cloud_section(section: Section) -> Sequence[CloudSource]:
    """Return the sources of one section. A section that is switched off is not read further."""
    if section.element.name == "wodle":
        is_enabled = not section.read_bool("disabled", False)
    else:
        is_enabled = section.read_bool("enabled", True)
    return _READERS[_get_reader_key(section.element)](section) if is_enabled else ()
