"""The route's declaration checks the right on a resource in the path, whatever the operation itself does."""

from __future__ import annotations

import asyncio
from datetime import UTC, datetime
from pathlib import Path

import pytest

from garrison.access.model import User
from garrison.access.rights import Policy, Rights
from garrison.access.rights_table import ACTIONS, NONE
from garrison.api.http.routes import Call, Route
from garrison.api.route_table import build_all_routes
from garrison.api.security.accounts import Caller
from garrison.api.security.declared_rights import (
    UNKNOWN_NODE,
    get_node_name_for_error_response,
    require_route_permissions,
)
from garrison.core.errors import Refused
from tests.api.lab import furnish
from tests.support.api.node import api_node

VALUE = "001"


def call_of(route: Route, *policies: Policy) -> Call:
    caller = Caller(User(id=100, name="ops", password=""), (), Rights(policies, "white"))
    values = {each.name: VALUE for each in route.path_values}
    return Call(values, None, caller, datetime(2026, 11, 25, tzinfo=UTC))


def allow(action: str, *resources: str) -> Policy:
    return Policy(id=1, name="p", actions=(action,), resources=resources, effect="allow")


def test_every_route_denies_access_if_the_permission_is_for_a_different_resource(tmp_path: Path) -> None:
    async def work() -> None:
        async with api_node(tmp_path) as node:
            furnish(node)
            api, checked = node.application.api, 0
            for route in build_all_routes():
                named = {
                    f"{name.removesuffix('_id')}:id" for name in (each.name for each in route.path_values)
                }
                for action in route.actions:
                    kinds = ACTIONS[action][1]
                    if not (kinds == NONE or named.intersection(kinds)):
                        continue
                    others = [
                        allow(each, "*:*:*", *(f"{kind}:*" for kind in ACTIONS[each][1]))
                        for each in route.actions
                    ]
                    almost = [each for each in others if each.actions != (action,)]
                    if kinds != NONE:
                        almost.append(allow(action, *(f"{kind}:777" for kind in kinds)))
                    with pytest.raises(Refused) as error:
                        require_route_permissions(call_of(route, *almost), api, route)
                    assert error.value.code == 4000, route.path
                    require_route_permissions(call_of(route, *others), api, route)
                    checked += 1
            assert checked > 100

    asyncio.run(work())


def test_responding_node_name_is_shown_only_to_callers_with_cluster_read_permission(tmp_path: Path) -> None:
    async def work() -> None:
        async with api_node(tmp_path) as node:
            api, routes = node.application.api, {each.path: each for each in build_all_routes()}
            sees = allow("cluster:read", "node:id:node01")
            assert (
                get_node_name_for_error_response(call_of(routes["/agents"], sees), api, routes["/agents"])
                == "node01"
            )
            assert (
                get_node_name_for_error_response(call_of(routes["/agents"]), api, routes["/agents"])
                == UNKNOWN_NODE
            )

    asyncio.run(work())
