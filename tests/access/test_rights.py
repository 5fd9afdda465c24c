"""Rights: order, modes, joined resources, and filtered lists."""

from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from garrison.access import rights_table
from garrison.access.model import first_security
from garrison.access.rights import NOTHING, Facts, Policy, Rights, is_action, is_resource
from garrison.api.http.envelope import Failures
from garrison.api.http.errors import to_api_error
from garrison.core.errors import Refused

FOUR: Facts = {"agent:id": ["004"], "agent:group": ["default", "mail"]}
NINE: Facts = {"agent:id": ["009"], "agent:group": []}


def policy(effect: str, action: str, *resources: str) -> Policy:
    return Policy(id=1, name="p", actions=(action,), resources=resources, effect=effect)


def rights(*policies: Policy, mode: str = "white") -> Rights:
    return Rights(policies, mode)


def test_white_mode_denies_and_black_mode_allows_by_default() -> None:
    assert not rights().allows("agent:read", FOUR) and not rights().allows_any("agent:read")
    assert rights(mode="black").allows("agent:read", FOUR) and rights(mode="black").allows_any("agent:read")
    denied = rights(policy("deny", "agent:read", "agent:id:*"), mode="black")
    assert not denied.allows("agent:read", FOUR) and not denied.allows_any("agent:read")


def test_a_later_policy_overrides_an_earlier_one() -> None:
    first, later = policy("allow", "agent:read", "agent:id:*"), policy("deny", "agent:read", "agent:id:004")
    assert not rights(first, later).allows("agent:read", FOUR) and rights(first, later).allows(
        "agent:read", NINE
    )
    assert rights(later, first).allows("agent:read", FOUR)


def test_a_policy_matches_by_group_and_a_joined_resource_needs_all_parts() -> None:
    by_group = rights(policy("allow", "agent:read", "agent:group:mail"))
    assert by_group.allows("agent:read", FOUR) and not by_group.allows("agent:read", NINE)
    joined = rights(policy("allow", "agent:read", "agent:id:004&agent:group:web"))
    assert not joined.allows("agent:read", FOUR)
    assert rights(policy("allow", "agent:read", "agent:id:*&agent:group:mail")).allows("agent:read", FOUR)


def test_an_action_without_a_resource_needs_the_full_wildcard() -> None:
    assert rights(policy("allow", "logtest:run", "*:*:*")).allows("logtest:run", NOTHING)
    assert not rights(policy("allow", "logtest:run", "agent:id:*")).allows("logtest:run", NOTHING)


def test_lists_are_filtered_and_denied_ids_are_reported_as_failures() -> None:
    some = rights(policy("allow", "agent:read", "agent:id:004"))
    ids = ["004", "009", "004"]
    assert some.visible("agent:read", ids, lambda each: {"agent:id": [each]}) == ["004", "004"]
    failures = Failures()
    assert some.chosen("agent:read", ids, lambda each: {"agent:id": [each]}, failures) == ["004"]
    assert failures.items()[0]["error"]["code"] == 4000 and failures.items()[0]["id"] == ["009"]
    assert some.visible("agent:delete", ids, lambda each: {"agent:id": [each]}) == []
    with pytest.raises(Refused) as error:
        some.chosen("agent:read", ["009", "010"], lambda each: {"agent:id": [each]}, Failures())
    problem = to_api_error(error.value)
    assert (problem.status, problem.code, problem.body()["title"]) == (403, 4000, "Permission Denied")


statements = st.builds(
    policy,
    st.sampled_from(["allow", "deny"]),
    st.just("agent:read"),
    st.sampled_from(
        [
            "agent:id:*",
            "agent:id:004",
            "agent:id:009",
            "agent:group:mail",
            "agent:group:*",
            "group:id:*",
            "*:*:*",
        ]
    ),
)


@given(st.lists(statements, max_size=6), st.sampled_from(["white", "black"]))
def test_checks_for_all_or_any_resource_agree_with_single_checks(policies: list[Policy], mode: str) -> None:
    found = rights(*policies, mode=mode)
    answers = [found.allows("agent:read", facts) for facts in (FOUR, NINE)]
    if found.allows_all("agent:read", "agent:id"):
        assert all(answers)
    if not found.allows_any("agent:read"):
        assert not any(answers)


def test_every_kind_of_resource_has_a_valid_example() -> None:
    assert set(rights_table.EXAMPLES) == set(rights_table.RESOURCES)
    assert all(is_resource(f"{kind}:{name}") for kind, name in rights_table.EXAMPLES.items())


def test_the_rights_table_has_only_valid_actions_and_resources() -> None:
    assert len(rights_table.ACTIONS) == 55
    assert all(is_action(action) for action in rights_table.ACTIONS)
    for _, actions, resources in rights_table.POLICIES:
        assert all(is_resource(resource) for resource in resources)
        for action in actions.split():
            kinds = rights_table.ACTIONS[action][1]
            assert any(resource.rpartition(":")[0] in kinds for resource in resources), action


def test_the_administrator_may_do_everything_and_readonly_changes_nothing() -> None:
    first = first_security(dict.fromkeys(rights_table.USERS, "hash"))
    administrator, reader = first.rights([1]), first.rights([2])
    for action, (_, kinds) in rights_table.ACTIONS.items():
        facts = {kind: ["x"] for kind in kinds}
        assert administrator.allows(action, facts), action
        if not action.endswith((":read", ":status", ":read_api_config")):
            assert not reader.allows_any(action), action
