"""The operations under /rules, /decoders, /lists and /logtest. Source: docs/protocol/http-api.md 2.6, 2.7, 3."""

from __future__ import annotations

from garrison.api.http import formats
from garrison.api.http.formats import ValueFormat
from garrison.api.http.parameters import BodyMember, Parameter, flag, listing
from garrison.api.http.routes import OCTETS, RESULT, TEXT, XML, Body, Route, route
from garrison.api.ruleset import file_views, logtest_views, views
from garrison.api.ruleset.views import DECODERS, LISTS, RULES, FileFamily

FOLDER = Parameter(name="relative_dirname", form=formats.RULESET_DIR, about="the folder, such as etc/rules")
STATUS = Parameter(name="status", choices=("enabled", "disabled", "all"), default="all")
RAW, OVERWRITE = flag("raw", about="the file's bytes"), flag("overwrite")
REQUIREMENTS = ("pci_dss", "gpg13", "gdpr", "hipaa", "tsc", "mitre", "nist-800-53")

LOG_FORMATS = (
    "syslog json snort-full squid eventlog eventchannel audit mysql_log postgresql_log nmapg iis command full_command "
    "djb-multilog multi-line"
)


def ruleset_routes() -> list[Route]:
    """All operations on the ruleset and the log test."""
    rules_read, decoders_read, lists_read = "rules:read", "decoders:read", "lists:read"
    ids = Parameter(name="rule_ids", form=formats.NUMBERS, is_list=True, default=())
    level = Parameter(name="level", form=formats.RANGE)
    values = [Parameter(name=each, form=formats.ALPHANUMERIC) for each in ("group", *REQUIREMENTS)]
    names = Parameter(name="decoder_names", form=formats.SYMBOLS, is_list=True, default=())
    wanted = Parameter(name="requirement", choices=REQUIREMENTS, required=True)
    file = _names(formats.ALPHANUMERIC)
    of_rules = [ids, STATUS, level, *values, file, FOLDER, *listing()]
    bare = listing("select q distinct")
    return [
        route("GET /rules", rules_read, "list rules", views.rules, query=of_rules),
        route(
            "GET /x/v1/rules", rules_read, "list XML rules and Sigma rules", views.all_rules, query=of_rules
        ),
        route(
            "GET /x/v1/sigma/rules",
            rules_read,
            "list Sigma rules",
            views.sigma_rules,
            query=[ids, *listing()],
        ),
        route("GET /rules/groups", rules_read, "groups of rules", views.rule_groups, query=bare),
        route(
            "GET /rules/requirement/{requirement}",
            rules_read,
            "values of a requirement",
            views.requirement,
            path=[wanted],
            query=bare,
        ),
        *_files(RULES, formats.XML_NAME),
        route(
            "GET /decoders",
            decoders_read,
            "list decoders",
            views.decoders,
            query=[names, file, FOLDER, STATUS, *listing()],
        ),
        route(
            "GET /decoders/parents",
            decoders_read,
            "decoders without parent",
            views.parents,
            query=listing("q distinct"),
        ),
        *_files(DECODERS, formats.XML_NAME),
        route("GET /lists", lists_read, "list lists", views.lists, query=[file, FOLDER, *listing()]),
        route(
            "GET /lists/files",
            lists_read,
            "names of lists",
            views.list_files,
            query=[file, FOLDER, *listing("select q distinct")],
        ),
        *_file(LISTS, formats.LIST_NAME),
        *_logtest(),
    ]


def _names(form: ValueFormat) -> Parameter:
    return Parameter(name="filename", form=form, is_list=True, default=())


def _files(family: FileFamily, form: ValueFormat) -> list[Route]:
    listed = route(
        f"GET /{family.kind}/files",
        f"{family.kind}:read",
        f"files of {family.kind}",
        views.file_lister(family),
        query=[_names(form), FOLDER, STATUS, *listing()],
    )
    return [listed, *_file(family, form)]


def _file(family: FileFamily, form: ValueFormat) -> list[Route]:
    kind, where = family.kind, f"/{family.kind}/files/{{filename}}"
    name = [Parameter(name="filename", form=form, required=True)]
    folder = [] if family is LISTS else [FOLDER]
    upload = Body(content_type=OCTETS)
    return [
        route(
            f"GET {where}",
            f"{kind}:read",
            "one file",
            file_views.file_reader(family),
            path=name,
            query=[RAW, *folder],
            content_types=(RESULT, TEXT if family is LISTS else XML),
        ),
        route(
            f"PUT {where}",
            f"{kind}:update",
            "upload a file",
            file_views.file_uploader(family),
            path=name,
            query=[OVERWRITE, *folder],
            body=upload,
            is_conditional=True,
        ),
        route(
            f"DELETE {where}",
            f"{kind}:delete",
            "delete a file",
            file_views.file_deleter(family),
            path=name,
            query=folder,
        ),
    ]


def _logtest() -> list[Route]:
    members = (
        BodyMember(name="event", required=True),
        BodyMember(name="log_format", required=True, choices=tuple(LOG_FORMATS.split())),
        BodyMember(name="location", required=True, maximum=4096),
        BodyMember(name="token", form=formats.TOKEN, maximum=8),
    )
    token = Parameter(name="token", form=formats.ANY, required=True)
    return [
        route(
            "PUT /logtest",
            "logtest:run",
            "test a log against the rules",
            logtest_views.logtest,
            body=Body(members=members),
        ),
        route(
            "DELETE /logtest/sessions/{token}",
            "logtest:run",
            "end a session",
            logtest_views.end_logtest,
            path=[token],
        ),
    ]
