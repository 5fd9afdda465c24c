"""The operations under /security. Source: docs/protocol/http-api.md 3."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from dataclasses import replace
from typing import Any, Literal

from garrison.access.change import Kind
from garrison.access.model import MAX_TOKEN_S, MIN_TOKEN_S
from garrison.api.http import formats
from garrison.api.http.application import LOG_IN, MAX_CONTEXT_BYTES, RUN_AS
from garrison.api.http.parameters import BodyMember, Parameter, flag_parameter, list_parameters
from garrison.api.http.routes import RESULT, TEXT, Body, Call, Route, route
from garrison.api.ports import Api
from garrison.api.security import link_views, session_views, views

Answer = dict[str, Any]

RAW = flag_parameter("raw", about="only the token as plain text")


def _build_id_list_parameter(name: str, *, required: bool = False, takes_all: bool = False) -> Parameter:
    form = formats.NUMBERS_OR_ALL if takes_all else formats.NUMBERS
    return Parameter(name=name, form=form, is_list=True, required=required, default=())


def _build_id_parameter(name: str) -> Parameter:
    return Parameter(name=name, form=formats.NUMBERS, required=True)


POSITION = Parameter(
    name="position", minimum=-(1 << 31), maximum=1 << 31, about="the place in the order, from 0"
)
NAME = BodyMember(name="name", form=formats.ROLE_NAME, maximum=64)
NEW_NAME = BodyMember(name="name", form=formats.ROLE_NAME, maximum=64, required=True)


def security_routes(all_routes: Callable[[], Iterable[Route]]) -> list[Route]:
    """All operations under /security; `all_routes` returns every operation of the API."""
    return [*_session_routes(all_routes), *_security_item_routes(), *_link_routes()]


async def _unreachable_login_handler(call: Call, api: Api) -> Answer:
    """The application answers log-ins before it calls a handler."""
    raise AssertionError("a log-in reached its handler")


def _session_routes(all_routes: Callable[[], Iterable[Route]]) -> list[Route]:
    context_body = Body(is_any_object=True, max_bytes=MAX_CONTEXT_BYTES)
    config_body = Body(
        members=(
            BodyMember(
                name="auth_token_exp_timeout", kind="integer", minimum=MIN_TOKEN_S, maximum=MAX_TOKEN_S
            ),
            BodyMember(name="rbac_mode", choices=("white", "black")),
        )
    )
    token: dict[str, Any] = {"query": [RAW], "content_types": (RESULT, TEXT), "has_time_limit": False}
    return [
        route(f"POST {LOG_IN}", "", "log in", _unreachable_login_handler, **token),
        route(f"GET {LOG_IN}", "", "log in", _unreachable_login_handler, is_deprecated=True, **token),
        route(
            f"POST {RUN_AS}",
            "",
            "log in with a context",
            _unreachable_login_handler,
            body=context_body,
            **token,
        ),
        route(f"DELETE {LOG_IN}", "", "end my sessions", session_views.log_out),
        route(
            "PUT /security/user/revoke",
            "security:revoke",
            "end all sessions",
            session_views.revoke_all_tokens,
        ),
        route("GET /security/users/me", "", "the caller", session_views.get_current_user),
        route(
            "GET /security/users/me/policies",
            "",
            "rights of the caller",
            session_views.get_current_user_policies,
        ),
        route(
            "GET /security/actions",
            "",
            "actions that policies can allow",
            session_views.make_action_list_handler(all_routes),
            query=[Parameter(name="endpoint", form=formats.ANY, default="")],
        ),
        route(
            "GET /security/resources",
            "",
            "resources that policies can name",
            session_views.resources,
            query=[Parameter(name="resource", form=formats.ANY, default="")],
        ),
        route(
            "GET /security/config",
            "security:read_config",
            "the security configuration",
            session_views.get_config,
        ),
        route(
            "PUT /security/config",
            "security:update_config",
            "change it",
            session_views.set_config,
            body=config_body,
        ),
        route(
            "DELETE /security/config",
            "security:update_config",
            "reset the security configuration",
            session_views.reset_config,
        ),
    ]


def _security_item_routes() -> list[Route]:
    new_user = Body(
        members=(
            BodyMember(name="username", form=formats.USER_NAME, maximum=64, required=True),
            BodyMember(name="password", maximum=256, required=True),
        )
    )
    kinds: tuple[Kind, ...] = ("users", "roles", "policies", "rules")
    actions = BodyMember(name="actions", kind="strings", required=True)
    members = (actions, replace(actions, name="resources"), BodyMember(name="effect", required=True))
    policy = BodyMember(name="policy", kind="object", members=members)
    rule = BodyMember(name="rule", kind="object")
    needed = [replace(member, required=True) for member in (policy, rule)]
    routes = []
    for kind in kinds:
        name = views.ids_parameter_name(kind)
        query = [_build_id_list_parameter(name), *list_parameters()]
        routes.append(
            route(
                f"GET /security/{kind}",
                "security:read",
                f"list {kind}",
                views.make_list_handler(kind),
                query=query,
            )
        )
        gone = [_build_id_list_parameter(name, required=True, takes_all=True)]
        routes.append(
            route(
                f"DELETE /security/{kind}",
                "security:delete",
                f"delete {kind}",
                views.make_delete_handler(kind),
                query=gone,
            )
        )
    return [
        *routes,
        route("POST /security/users", "security:create_user", "add a user", views.add_user, body=new_user),
        route(
            "PUT /security/users/{user_id}",
            "security:update",
            "another password",
            views.change_user,
            path=[_build_id_parameter("user_id")],
            body=Body(members=(BodyMember(name="password", maximum=256),)),
        ),
        route(
            "PUT /security/users/{user_id}/run_as",
            "security:edit_run_as",
            "allow an authorization context",
            views.set_run_as,
            path=[_build_id_parameter("user_id")],
            query=[flag_parameter("allow_run_as")],
        ),
        route(
            "POST /security/roles",
            "security:create",
            "add a role",
            views.add_role,
            body=Body(members=(NEW_NAME,)),
        ),
        route(
            "PUT /security/roles/{role_id}",
            "security:update",
            "rename a role",
            views.change_role,
            path=[_build_id_parameter("role_id")],
            body=Body(members=(NAME,)),
        ),
        route(
            "POST /security/policies",
            "security:create",
            "add a policy",
            views.add_policy,
            body=Body(members=(NEW_NAME, needed[0])),
        ),
        route(
            "PUT /security/policies/{policy_id}",
            "security:update",
            "change a policy",
            views.change_policy,
            path=[_build_id_parameter("policy_id")],
            body=Body(members=(NAME, policy)),
        ),
        route(
            "POST /security/rules",
            "security:create",
            "add a rule",
            views.add_rule,
            body=Body(members=(NEW_NAME, needed[1])),
        ),
        route(
            "PUT /security/rules/{rule_id}",
            "security:update",
            "change a rule",
            views.change_rule,
            path=[_build_id_parameter("rule_id")],
            body=Body(members=(NAME, rule)),
        ),
    ]


def _link_routes() -> list[Route]:
    user, role = [_build_id_parameter("user_id")], [_build_id_parameter("role_id")]
    routes = [
        route(
            "POST /security/users/{user_id}/roles",
            "security:update",
            "give roles to a user",
            link_views.link_roles,
            path=user,
            query=[_build_id_list_parameter("role_ids", required=True), POSITION],
        ),
        route(
            "DELETE /security/users/{user_id}/roles",
            "security:delete",
            "take roles from a user",
            link_views.unlink_roles,
            path=user,
            query=[_build_id_list_parameter("role_ids", required=True, takes_all=True)],
        ),
    ]
    kinds: tuple[Literal["policies", "rules"], ...] = ("policies", "rules")
    for kind in kinds:
        where = f"/security/roles/{{role_id}}/{kind}"
        more = [POSITION] if kind == "policies" else []
        query = [_build_id_list_parameter(views.ids_parameter_name(kind), required=True), *more]
        maker, taker = (
            link_views.make_link_handler(kind, is_removal=False),
            link_views.make_link_handler(kind, is_removal=True),
        )
        gone = [_build_id_list_parameter(views.ids_parameter_name(kind), required=True, takes_all=True)]
        routes.append(
            route(f"POST {where}", "security:update", f"give {kind} to a role", maker, path=role, query=query)
        )
        routes.append(
            route(
                f"DELETE {where}", "security:delete", f"take {kind} from a role", taker, path=role, query=gone
            )
        )
    return routes
