"""The next master after a step-down."""

from __future__ import annotations

import pytest

from garrison.cluster.roles import choose_successor


@pytest.mark.parametrize(
    ("drained", "chosen"),
    [((), None), (("m2",), "m3"), (("m3",), "m2"), (("m2", "m3"), None), (("m1", "w1"), None)],
)
def test_a_drained_node_is_chosen_as_the_next_master_only_if_all_candidates_are_drained(
    drained: tuple[str, ...], chosen: str | None
) -> None:
    """None means that any candidate may be the next master."""
    assert choose_successor(["m2", "m3"], drained) == chosen
