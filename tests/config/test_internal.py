"""The internal options: each one at its bounds, and the warnings about unused ones."""

from __future__ import annotations

import pytest

from garrison.config.internal import OPTION_FIELDS, UNUSED_OPTION_RANGES, override_options
from garrison.config.model import InternalOptions
from garrison.config.parse import parse_manager_config
from garrison.config.sections.reading import Diagnostics

DEFAULTS = InternalOptions()


@pytest.mark.parametrize("name", OPTION_FIELDS)
def test_an_option_accepts_its_bounds_and_refuses_values_outside(name: str) -> None:
    field, minimum, maximum = OPTION_FIELDS[name]
    stock = getattr(DEFAULTS, field)
    assert stock is None or minimum <= stock <= maximum, "None: the node decides"
    apart = "agent.normal_level=0\n" if name == "agent.warn_level" else "agent.warn_level=100\n"
    for value in (minimum, maximum):
        faults = Diagnostics("f")
        changed = override_options(DEFAULTS, f"{apart}{name} = {value}\r\n", faults)
        assert getattr(changed, field) == value and faults.all == []
    for bad in (str(maximum + 1), "-1", "x", "", "9" * 5000, "²", "1 2"):
        faults = Diagnostics("f")
        assert getattr(override_options(DEFAULTS, f"\n{name}={bad}", faults), field) == getattr(
            DEFAULTS, field
        )
        (fault,) = faults.errors
        assert fault.line == 2 and fault.expected == f"expected a whole number from {minimum} to {maximum}"


@pytest.mark.parametrize("name", UNUSED_OPTION_RANGES)
def test_unused_internal_option_is_still_range_checked(name: str) -> None:
    minimum, maximum = UNUSED_OPTION_RANGES[name]
    faults = Diagnostics("f")
    assert (
        override_options(DEFAULTS, f"{name}={minimum}\n{name}={maximum}\n{name}={maximum + 1}", faults)
        == DEFAULTS
    )
    assert [(fault.line, fault.is_warning) for fault in faults.all] == [(3, False)]


def test_unused_options_give_warnings_only_in_local_internal_options_conf() -> None:
    text = "# stock\n\nanalysisd.debug=0\nremoted.verify_msgid=1\n"
    own, stock = "h/etc/local_internal_options.conf", "h/etc/internal_options.conf"
    warnings = parse_manager_config(
        "<ossec_config/>", internal_options_by_path={stock: text, own: text}
    ).warnings
    assert [(fault.path, fault.line, fault.found) for fault in warnings] == [
        (own, 3, "analysisd.debug has no effect"),
        (own, 4, "remoted.verify_msgid has no effect"),
    ]


def test_malformed_option_lines_and_equal_agent_normal_level_and_warn_level_are_errors() -> None:
    faults = Diagnostics("f")
    override_options(DEFAULTS, "agent.normal_level=90\nnonsense\n=1\na.b.c=1", faults)
    assert [fault.found for fault in faults.all] == [
        "the line is not an option", "the line is not an option", "the line is not an option",
        "agent.normal_level is 90, and agent.warn_level is 90",
    ]  # fmt: skip


@pytest.mark.parametrize(
    ("former", "present"),
    [
        ("garrison.most_agents", "garrison.max_agents"),
        ("garrison.admit_per_s", "garrison.admission_rate"),
        ("garrison.engine_away_close", "garrison.quorum_loss_timeout"),
    ],
)
def test_the_old_name_of_a_renamed_internal_option_sets_the_same_value_without_a_warning(
    former: str, present: str
) -> None:
    faults = Diagnostics("f")
    by_former, by_present = (
        override_options(DEFAULTS, f"{name}=7", faults, warns_unused=True) for name in (former, present)
    )
    assert by_former == by_present != DEFAULTS and faults.all == []


def test_a_retired_option_changes_nothing_and_its_warning_names_the_remedy() -> None:
    faults = Diagnostics("f")
    assert override_options(DEFAULTS, "garrison.acceptors=6", faults) == DEFAULTS
    (warning,) = faults.all
    assert warning.is_warning and "garrison.max_agents" in str(warning)
