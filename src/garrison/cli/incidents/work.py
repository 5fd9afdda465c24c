"""The commands of `garrison incidents` that read the queue and work on it, through the API of a node."""

from __future__ import annotations

import argparse
import ipaddress
import re
import sys
from collections.abc import Sequence
from functools import partial
from typing import get_args

from garrison.api.incidents.report import format_report
from garrison.cli.subcommand import Subcommand
from garrison.cli.target.client import CommandTarget
from garrison.cli.target.options import add_target_options, create_target_node_client
from garrison.cli.terminal.confirmation import add_yes_option, require_operator_confirmation
from garrison.cli.terminal.output import add_json_option, print_table
from garrison.cli.terminal.time_options import validate_time_option
from garrison.cluster.control.client import print_json, validate_response
from garrison.config.sections.checks import is_ip_address
from garrison.core.blocks import READY_BLOCKS
from garrison.core.errors import Refused
from garrison.core.log import join_first, printable
from garrison.core.rpc import Document
from garrison.core.user_names import is_safe_user_name
from garrison.incidents.work import MAX_NOTE_CHARS, Verdict
from garrison.web.answers.blocks import BLOCKS
from garrison.web.answers.incidents import (
    INCIDENTS,
    ActivityItem,
    DetailItem,
    HostItem,
    IncidentQueue,
    Story,
    SummaryItem,
    WorkItem,
)
from garrison.web.answers.results import FailedItems, Listed

_FILTERS = {
    "owner": "only incidents of this owner",
    "host": "the id or name of an agent",
    "address": "a source address",
    "account": "a user name",
    "rule": "the id of a rule",
    "text": "a text in the incident",
    "severity": "low, medium, high or critical; or several with commas",
    "customer": "only incidents of this customer",
    "tag": "a tag of the incident",
}


def _add_common_options(parser: argparse.ArgumentParser) -> None:
    add_json_option(parser)
    add_target_options(parser)


def _add_list_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument(
        "--status",
        default="open,acknowledged",
        metavar="LIST",
        help="also closed, or all (default: %(default)s)",
    )
    parser.add_argument(
        "--verdict", choices=get_args(Verdict)[1:], help="only closed incidents with this verdict"
    )
    for name, help_text in _FILTERS.items():
        parser.add_argument(f"--{name}", help=help_text)
    parser.add_argument("--unowned", action="store_true", help="only incidents without an owner")
    for name in ("since", "until"):
        parser.add_argument(
            f"--{name}", type=validate_time_option, metavar="TIME", help="such as 7d or 2026-12-01"
        )
    parser.add_argument(
        "--sort", metavar="FIELD", help="score (default), id, first_at, last_at or alert_count"
    )
    parser.add_argument("--limit", type=int, metavar="N", help="rows (default: 50)")
    parser.add_argument("--offset", type=int, metavar="N", help="rows to skip")
    _add_common_options(parser)


def _add_id_argument(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("id", type=int, metavar="ID", help="the number of an incident")
    _add_common_options(parser)


def _add_change_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument(
        "ids",
        nargs="+",
        type=_parse_reference,
        metavar="ID",
        help="an incident; ID@REVISION fails if it has changed",
    )
    parser.set_defaults(verdict=None, owner=None, title=None, tags=None, internal=False)
    _add_common_options(parser)


def _add_status_arguments(parser: argparse.ArgumentParser) -> None:
    _add_change_arguments(parser)
    parser.add_argument("--note", metavar="TEXT", help="add this note")


def _add_close_arguments(parser: argparse.ArgumentParser) -> None:
    _add_status_arguments(parser)
    parser.add_argument(
        "--verdict", required=True, choices=get_args(Verdict)[1:], help="benign: it was allowed"
    )


def _add_assign_arguments(parser: argparse.ArgumentParser) -> None:
    _add_status_arguments(parser)
    parser.add_argument(
        "--to", dest="owner", required=True, metavar="NAME", help='the owner; "" removes the owner'
    )


def _add_note_arguments(parser: argparse.ArgumentParser) -> None:
    _add_change_arguments(parser)
    parser.add_argument("note", metavar="TEXT", help="the note")
    parser.add_argument("--internal", action="store_true", help="hide it from customers")


def _add_merge_arguments(parser: argparse.ArgumentParser) -> None:
    _add_change_arguments(parser)
    parser.add_argument(
        "--into", required=True, type=_parse_reference, metavar="ID", help="the incident that goes on"
    )


def _add_label_arguments(parser: argparse.ArgumentParser) -> None:
    _add_status_arguments(parser)
    parser.add_argument("--title", metavar="TEXT", help='the title; "" brings back that of the grouping')
    parser.add_argument(
        "--tags", type=_parse_tags, metavar="LIST", help='all tags, with commas; "" removes them'
    )


def _add_alert_choice(parser: argparse.ArgumentParser) -> None:
    parser.add_argument(
        "-q", "--query", required=True, help="the alerts, at most 200: rule.id=5715 AND agent.name=web1"
    )
    for name, default in (("since", "24h"), ("until", "now")):
        parser.add_argument(
            f"--{name}",
            type=validate_time_option,
            default=default,
            metavar="TIME",
            help="such as 7d or 2026-12-01 (default: %(default)s)",
        )


def _add_create_arguments(parser: argparse.ArgumentParser) -> None:
    _add_alert_choice(parser)
    parser.add_argument("--title", default="", metavar="TEXT", help="the title of the new incident")
    parser.set_defaults(id=None)
    _add_common_options(parser)


def _add_addition_arguments(parser: argparse.ArgumentParser) -> None:
    _add_id_argument(parser)
    _add_alert_choice(parser)
    parser.set_defaults(title="")


def _add_split_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument(
        "id", type=_parse_reference, metavar="ID", help="an incident; ID@REVISION fails if it has changed"
    )
    parser.add_argument(
        "activities", nargs="+", metavar="ACTIVITY", help="an activity that moves, as show names it"
    )
    parser.add_argument("--title", default="", metavar="TEXT", help="the title of the new incident")
    _add_common_options(parser)


def _parse_tags(text: str) -> list[str]:
    return list(dict.fromkeys(text.replace(",", " ").split()))


def _add_respond_arguments(parser: argparse.ArgumentParser) -> None:
    _add_id_argument(parser)
    parser.add_argument(
        "response", nargs="?", metavar="RESPONSE", help="its name; without one, list the responses"
    )
    parser.add_argument("--address", help="the address to block (default: the incident's only one)")
    parser.add_argument("--account", help="the account to disable")
    parser.add_argument(
        "--host", action="append", help="an agent's id or name, repeatable (default: all hosts)"
    )
    add_yes_option(parser)


def _parse_reference(text: str) -> tuple[int, int | None]:
    """Return the id and the revision of `12` or `12@3`."""
    number, at_sign, revision = text.partition("@")
    if not re.fullmatch(r"[0-9]{1,15}(@[0-9]{1,15})?", text):
        raise argparse.ArgumentTypeError("write the number of an incident, such as 12 or 12@3")
    return int(number), int(revision) if at_sign else None


def _warn(gaps: Sequence[str]) -> None:
    for gap in gaps:
        print(f"WARNING: {printable(gap, None)}", file=sys.stderr)


def _list_incidents(options: argparse.Namespace) -> int:
    query = {
        "status": None if options.status == "all" or options.verdict else options.status,
        "verdict": options.verdict,
        "owner": options.owner,
        "host": options.host,
        "address": options.address,
        "account": options.account,
        "rule": options.rule,
        "text": options.text,
        "severity": options.severity,
        "customer": options.customer,
        "tag": options.tag,
        "unowned": options.unowned,
        "since": options.since,
        "until": options.until,
        "sort": options.sort,
        "limit": options.limit,
        "offset": options.offset,
    }
    data = create_target_node_client(options).call_api("GET", INCIDENTS, query)
    page = validate_response(data, IncidentQueue)
    if options.json:
        print_json(data)
    else:
        header = (
            "id",
            "severity",
            "score",
            "status",
            "owner",
            "last alert",
            "alerts",
            "hosts",
            "from",
            "title",
        )
        print_table(header, map(_format_row, page.affected_items))
        print(f"{len(page.affected_items)} of {page.total_affected_items} incidents", file=sys.stderr)
    _warn(page.gaps)
    return int(bool(page.gaps))


def _format_row(item: SummaryItem) -> tuple[object, ...]:
    hosts = ", ".join(host.name for host in item.hosts[:2])
    hosts += f" and {item.host_count - 2} more" if item.host_count > 2 else ""
    hosts += " (or more)" * item.may_have_more_hosts
    state = item.verdict or item.status
    address = "".join(item.addresses[:1]) + (" and more" if item.addresses[1:] else "")
    return (
        item.id,
        item.severity,
        item.score,
        state,
        item.owner,
        item.last_at,
        item.alert_count,
        hosts,
        address,
        item.title,
    )


def _describe_work(work: WorkItem) -> str:
    parts = (work.status, work.verdict, work.owner and f"owner {work.owner}", f"revision {work.revision}")
    return printable(f"Incident {work.id}: {', '.join(filter(None, parts))}", None)


def _show_incident(options: argparse.Namespace) -> int:
    target = create_target_node_client(options)
    data = target.call_api("GET", f"{INCIDENTS}/{options.id}")
    incident = validate_response(data, DetailItem)
    _warn([*incident.gaps, *["the incident has further hosts, which you may not see"] * incident.is_partial])
    status = int(bool(incident.gaps))
    if options.json:
        print_json(data)
        return status
    print(_describe_work(incident))
    if incident.merged_into:
        print(f"It was merged into incident {incident.merged_into}.")
        return status
    story = validate_response(target.call_api("GET", f"{INCIDENTS}/{options.id}/story"), Story)
    print(printable(incident.title))
    for name, value in (("Customer", incident.customer), ("Tags", ", ".join(incident.tags))):
        if value:
            print(f"  {name}: {printable(value, None)}")
    for listing in story.listings:
        tags = f" Tags: {', '.join(listing.tags)}" if listing.tags else ""
        print(f"  {printable(listing.text + tags, None)}")
    # The listings come from the alerts, so they have the gaps of those too.
    gaps = (gap for gap in story.gaps if gap.source in ("alerts", "listings") and gap.reason != "missing")
    _warn([f"listed values may be missing: {gap.text}" for gap in gaps])
    print(f"\nSeverity {incident.severity}, score {incident.score:g}")
    for reason in incident.reasons:
        print(f"  {reason.points:+6.1f}  {printable(reason.text, None)}")
    for link in incident.links:
        print(f"          {printable(link.text, None)}")
    print()
    print_table(
        ("activity", "first alert", "host", "rule", "level", "alerts", "from", "accounts", "description"),
        (
            (
                *(activity.id, activity.first_at, join_first(activity.computers, 2) or activity.host.name),
                *(activity.rule_id, activity.level, activity.count),
                *(activity.address, join_first(activity.accounts, 2), _describe_activity(activity)),
            )
            for activity in incident.activities
        ),
    )
    for note in incident.notes:
        text = note.text.replace("\n", "\n  ")
        head = printable(f"{note.at} {note.author or 'the cluster'}, {note.kind}:")
        print(f"\n{head}\n  {text}")
    return status


def _print_report(options: argparse.Namespace) -> int:
    data = create_target_node_client(options).call_api("GET", f"{INCIDENTS}/{options.id}/story")
    story = validate_response(data, Story)
    if options.json:
        print_json(data)
    else:
        print(format_report(story), end="")
    return int(bool(story.incident.gaps) or any(gap.reason == "failed" for gap in story.gaps))


def _collect_revisions(target: CommandTarget, references: Sequence[tuple[int, int | None]]) -> dict[str, int]:
    """Return the revision for each incident: the given one, or else the present one."""
    return {
        str(number): target.call_api("GET", f"{INCIDENTS}/{number}", response_type=WorkItem).revision
        if revision is None
        else revision
        for number, revision in references
    }


def _print_failures(noun: str, failures: Sequence[FailedItems]) -> int:
    for failure in failures:
        print(f"ERROR: {noun} {join_first(failure.id, 20)}: {failure.error.message}", file=sys.stderr)
    return 1 if failures else 0


def _print_outcome(options: argparse.Namespace, page: Listed[WorkItem]) -> int:
    if options.json:
        print_json(page)
    else:
        print(*map(_describe_work, page.affected_items), sep="\n")
    return _print_failures("incident", page.failed_items)


def _change_incidents(status: str | None, options: argparse.Namespace) -> int:
    target = create_target_node_client(options)
    values = {"status": status, "verdict": options.verdict, "owner": options.owner, "note": options.note}
    values |= {"title": options.title, "tags": options.tags}
    body: Document = {name: value for name, value in values.items() if value is not None}
    if options.internal:
        body["internal_note"] = body.pop("note")
    body["revisions"] = _collect_revisions(target, options.ids)
    return _print_outcome(
        options, target.call_api("PUT", INCIDENTS, body=body, response_type=Listed[WorkItem])
    )


def _merge_incidents(options: argparse.Namespace) -> int:
    if all(number == options.into[0] for number, _ in options.ids):
        raise Refused("name another incident than that of --into")
    target = create_target_node_client(options)
    body = {"target": options.into[0], "revisions": _collect_revisions(target, [*options.ids, options.into])}
    page = target.call_api("POST", f"{INCIDENTS}/merge", body=body, response_type=Listed[WorkItem])
    return _print_outcome(options, page)


def _add_alerts(options: argparse.Namespace) -> int:
    body = {"q": options.query, "since": options.since, "until": options.until, "title": options.title}
    path = INCIDENTS if options.id is None else f"{INCIDENTS}/{options.id}/alerts"
    target = create_target_node_client(options)
    return _print_outcome(options, target.call_api("POST", path, body=body, response_type=Listed[WorkItem]))


def _split_incident(options: argparse.Namespace) -> int:
    target = create_target_node_client(options)
    ((number, revision),) = _collect_revisions(target, [options.id]).items()
    body = {"revision": revision, "activities": options.activities, "title": options.title}
    page = target.call_api("POST", f"{INCIDENTS}/{number}/split", body=body, response_type=Listed[WorkItem])
    return _print_outcome(options, page)


def _choose_hosts(offered: Sequence[HostItem], names: Sequence[str] | None) -> list[HostItem]:
    for name in names or ():
        if not any(name in (host.id, host.name) for host in offered):
            raise Refused(f"--host: choose from {join_first([host.name for host in offered], 20)}")
    return [host for host in offered if not names or {host.id, host.name} & set(names)]


def _choose_subject(options: argparse.Namespace, needs: str, incident: DetailItem) -> dict[str, str]:
    """Return the fields of the alert that the response gets."""
    address = options.address
    if needs == "address" and address is None:
        if len(incident.addresses) != 1:
            raise Refused(f"give --address; the incident has {join_first(incident.addresses, 10) or 'none'}")
        address = incident.addresses[0]
    if needs == "account" and not options.account:
        raise Refused(f"give --account; the incident has {join_first(incident.accounts, 10) or 'none'}")
    if address is not None and ("%" in address or not is_ip_address(address)):
        raise Refused("--address: write one IP address")
    if options.account and not is_safe_user_name(options.account):
        raise Refused("--account: a response program could misread this name")
    fields = {"srcip": address and str(ipaddress.ip_address(address)), "dstuser": options.account}
    return {name: value for name, value in fields.items() if value}


def _respond(options: argparse.Namespace) -> int:
    target = create_target_node_client(options)
    story: Story = target.call_api("GET", f"{INCIDENTS}/{options.id}/story", response_type=Story)
    _warn([gap.text for gap in story.gaps if gap.source == "responses"])
    responses = {response.name: response for response in story.responses}
    if options.response is None:
        if options.json:
            print_json(story.responses)
        else:
            print_table(("response", "needs"), ((item.name, item.needs) for item in story.responses))
        return 0
    timed = [
        item for item in story.responses if re.fullmatch(rf"{re.escape(options.response)}[0-9]+", item.name)
    ]
    is_plain_name = len(timed) == 1 and not options.response[-1:].isdigit()
    if (response := responses.get(options.response, timed[0] if is_plain_name else None)) is None:
        raise Refused(f"this incident offers no such response; it offers {', '.join(responses) or 'none'}")
    if not story.incident.may_update:
        raise Refused("you may not change this incident, so the response cannot be noted in it")
    hosts = _choose_hosts(response.hosts, options.host)
    subject = _choose_subject(options, response.needs, story.incident)
    if any(link.kind == "movement" and link.value == subject.get("srcip") for link in story.incident.links):
        _warn(["this address belongs to one of your hosts"])
    order = response.name + (f" against {' and '.join(subject.values())}" if subject else "")
    question = f"Run {order} on {join_first([host.name for host in hosts], 20)}?"
    require_operator_confirmation(options, printable(question, None), is_required_without_terminal=True)
    ids = [host.id for host in hosts]
    sent: Listed[str]
    if timeout_s := {name: seconds for seconds, name in READY_BLOCKS.items()}.get(response.name):
        block = {"address": subject["srcip"], "agents": ids, "timeout_s": timeout_s, "incident": options.id}
        sent = target.call_api("POST", BLOCKS, body=block, response_type=Listed[str])
    else:
        command = {"command": response.name, "alert": {"data": subject}}
        query = {"agents_list": ",".join(ids)}
        sent = target.call_api("PUT", "/active-response", query, command, response_type=Listed[str])
    reached = [host.name for host in hosts if host.id in sent.affected_items]
    note = printable(f"{order} on {join_first(reached, 20)}", MAX_NOTE_CHARS - 3)
    if options.json:
        print_json(sent)
    elif reached:
        print(f"Sent {note}.")
    if reached:
        body = {
            "revisions": {str(options.id): story.incident.revision},
            "note": note,
            "note_kind": "response",
        }
        target.call_api("PUT", INCIDENTS, body=body)
    return _print_failures("agent", sent.failed_items)


SUBCOMMANDS = {
    "list": Subcommand("list the queue, the highest score first", _add_list_arguments, _list_incidents),
    "show": Subcommand(
        "show the reasons, activities and notes of an incident", _add_id_argument, _show_incident
    ),
    "ack": Subcommand(
        "acknowledge incidents", _add_status_arguments, partial(_change_incidents, "acknowledged")
    ),
    "close": Subcommand(
        "close incidents with a verdict", _add_close_arguments, partial(_change_incidents, "closed")
    ),
    "reopen": Subcommand("open incidents again", _add_status_arguments, partial(_change_incidents, "open")),
    "assign": Subcommand("give incidents an owner", _add_assign_arguments, partial(_change_incidents, None)),
    "note": Subcommand("add a note to incidents", _add_note_arguments, partial(_change_incidents, None)),
    "merge": Subcommand("merge incidents into one", _add_merge_arguments, _merge_incidents),
    "label": Subcommand(
        "give incidents a title or tags", _add_label_arguments, partial(_change_incidents, None)
    ),
    "create": Subcommand("make an incident from the alerts of a search", _add_create_arguments, _add_alerts),
    "add": Subcommand("add the alerts of a search to an incident", _add_addition_arguments, _add_alerts),
    "split": Subcommand("move activities into a new incident", _add_split_arguments, _split_incident),
    "report": Subcommand("print the story of an incident as Markdown", _add_id_argument, _print_report),
    "respond": Subcommand("run an active response on an incident's hosts", _add_respond_arguments, _respond),
}


def _describe_activity(activity: ActivityItem) -> str:
    description, subject = activity.description, activity.subject
    return description if subject in description else f"{description} ({subject})"
