"""`garrison notifications`: sets up, tests and removes messages about incidents, and weekly reports."""

from __future__ import annotations

import argparse
import getpass
import sys
from typing import get_args
from urllib.parse import quote

from msgspec.structs import asdict

from garrison.cli.target.options import add_target_options, create_target_node_client
from garrison.cli.terminal.output import add_json_option, print_table
from garrison.cluster.control.client import print_json
from garrison.config.outputs.chat_bots import can_sign_messages
from garrison.core.log import printable
from garrison.core.severity import SEVERITIES
from garrison.web.answers.notifications import (
    NOTIFICATION_SETTINGS,
    NOTIFICATIONS,
    SEARCH_ALERTS,
    Kind,
    NotificationList,
    PeerAnswer,
    SearchAlertList,
    SearchAlertState,
    Security,
)
from garrison.web.answers.searches import SEARCHES

_SETTINGS = {
    "console_url": "the console's public address, for links",
    "smtp_server": "the host of the mail server",
    "smtp_username": "the user at the mail server; its password is asked for",
    "sender": "the sender of mails",
}


def add_arguments(parser: argparse.ArgumentParser) -> None:
    """Add the commands of `garrison notifications`."""
    actions = parser.add_subparsers(dest="action", required=True, metavar="COMMAND")
    listing = actions.add_parser("list", help="list the destinations and their state")
    add_json_option(listing)
    add = actions.add_parser("set", help="add or replace a destination; its address is asked for")
    test = actions.add_parser("test", help="send a test message, or a weekly report now")
    remove = actions.add_parser("remove", help="remove a destination")
    for subparser in (add, test, remove):
        subparser.add_argument("name", metavar="NAME", help="the name of the destination")
    add.add_argument("kind", choices=get_args(Kind), help="the kind of messages")
    add.add_argument("--severity", choices=SEVERITIES, default="high", help="the lowest one (default: high)")
    whose = add.add_mutually_exclusive_group()
    whose.add_argument("--customer", metavar="GROUP", default="", help="only the hosts of this customer")
    whose.add_argument("--site", action="store_true", help="only the hosts of no customer")
    settings = actions.add_parser("settings", help="change the console's address or the mail server")
    for name, about in _SETTINGS.items():
        settings.add_argument(f"--{name.replace('_', '-')}", metavar="TEXT", help=about)
    settings.add_argument("--smtp-port", type=int, metavar="PORT", help="0 follows the encryption")
    settings.add_argument("--smtp-security", choices=get_args(Security), help="the encryption")
    add_json_option(actions.add_parser("search-alerts", help="list the saved searches that raise an alert"))
    end = actions.add_parser("end-search-alert", help="end the alert of a saved search")
    end.add_argument("id", metavar="ID", help="the id in that list")
    for subparser in actions.choices.values():
        add_target_options(subparser)


def _read_secret(prompt: str) -> str:
    """Return a line of the terminal or of the standard input. Other users could read an argument."""
    return getpass.getpass(f"{prompt}: ") if sys.stdin.isatty() else sys.stdin.readline().rstrip("\r\n")


def run(options: argparse.Namespace) -> int:
    """Run a subcommand. Return 1 if a test fails."""
    target = create_target_node_client(options)
    if options.action == "search-alerts":
        states = target.call_api("GET", SEARCH_ALERTS, response_type=SearchAlertList)
        _print_search_alerts(states.affected_items, options)
        if states.damaged:
            print(
                f"WARNING: the searches of {states.damaged} users cannot be read, and raise no alert",
                file=sys.stderr,
            )
        return 0
    if options.action == "end-search-alert":
        target.call_api("DELETE", f"{SEARCHES}/{quote(options.id, safe='')}/alert")
        print("The search raises no alert.")
        return 0
    if options.action in ("list", "settings"):
        listed = target.call_api("GET", NOTIFICATIONS, response_type=NotificationList)
        if options.action == "list":
            _print_list(listed, options)
            return 0
        former = asdict(listed.settings)
        given = {
            "console_url": options.console_url,
            "smtp_server": options.smtp_server,
            "smtp_port": options.smtp_port,
            "smtp_security": options.smtp_security,
            "smtp_username": options.smtp_username,
            "sender": options.sender,
        }
        body = {name: former[name] if value is None else value for name, value in given.items()}
        password = _read_secret("Password") if options.smtp_username else ""
        target.call_api("PUT", NOTIFICATION_SETTINGS, body=body | {"smtp_password": password})
        print("The settings are saved.")
        return 0
    path = f"{NOTIFICATIONS}/{quote(options.name, safe='')}"
    if options.action == "test":
        result = target.call_api("POST", f"{path}/test", response_type=PeerAnswer)
        print(f"{'Delivered.' if result.is_delivered else 'NOT delivered:'} {printable(result.answer, None)}")
        return int(not result.is_delivered)
    if options.action == "remove":
        target.call_api("DELETE", path)
        print("The notification is removed.")
        return 0
    address = _read_secret("Address")
    has_key = options.kind == "webhook" or can_sign_messages(address)
    body = {
        "kind": options.kind,
        "address": address,
        "key": _read_secret("Signing key, if any") if has_key else "",
        "min_severity": options.severity,
        "scope": "customer" if options.customer else "site" if options.site else "all",
        "customer": options.customer,
    }
    target.call_api("PUT", path, body=body)
    print(f"The notification is saved. Try it: garrison notifications test {options.name}")
    return 0


def _print_list(listed: NotificationList, options: argparse.Namespace) -> None:
    if options.json:
        print_json(listed)
        return
    rows = [
        (item.name, item.kind, item.customer or item.scope, item.min_severity, item.problem or item.state)
        for item in listed.affected_items
    ]
    print_table(("name", "kind", "hosts", "from", "state"), rows)
    print(f"Links lead to {listed.settings.console_url or listed.settings.default_console_url}")


def _print_search_alerts(states: list[SearchAlertState], options: argparse.Namespace) -> None:
    if options.json:
        print_json(states)
        return
    rows = [
        (
            state.id,
            state.owner,
            alert.title,
            f"{alert.count} in {alert.period_s} s",
            alert.severity,
            state.problem or "ok",
        )
        for state in states
        if (alert := state.alert)
    ]
    print_table(("id", "owner", "title", "at", "severity", "state"), rows)
