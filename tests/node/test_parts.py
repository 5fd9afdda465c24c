"""Parts that are built at their first use."""

import pytest

from garrison.node.parts import LazyPart, build_all


class Owner:
    def __init__(self) -> None:
        self.building: list[str] = []
        self.built: list[str] = []


def test_each_part_is_built_once_and_after_the_parts_that_it_uses() -> None:
    class Parts(Owner):
        port = LazyPart(lambda node: (node.link, node.link, node.built.append("port")))
        link = LazyPart(lambda node: node.built.append("link"))
        tool = LazyPart(lambda node: node.built.append("tool"))

    node = Parts()
    assert node.port is node.port
    assert node.built == ["link", "port"]
    build_all(node)
    assert node.built == ["link", "port", "tool"]


def test_a_cycle_names_its_parts() -> None:
    class Parts(Owner):
        keys = LazyPart(lambda node: node.engine)
        engine = LazyPart(lambda node: node.keys)

    node = Parts()
    with pytest.raises(AssertionError, match="keys -> engine -> keys"):
        build_all(node)
    assert not node.building
