"""Parts of a node that are built at their first use, so that nobody has to sort them by their dependencies."""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING, Generic, TypeVar

if TYPE_CHECKING:
    from garrison.node.assemble import Node

T = TypeVar("T")


class LazyPart(Generic[T]):
    """An attribute that `build(node)` makes once. Later reads find a plain attribute and cost nothing more.

    Raises `AssertionError` with the chain of names when a part needs itself. To break such a cycle, give one part a
    function that reads the other later: `lambda: node.engine`.
    """

    def __init__(self, build: Callable[[Node], T]) -> None:
        self._build = build

    def __set_name__(self, owner: type[Node], name: str) -> None:
        self._name = name

    def __get__(self, node: Node, owner: type[Node]) -> T:
        if self._name in node.building:
            raise AssertionError(f"parts need each other: {' -> '.join([*node.building, self._name])}")
        node.building.append(self._name)
        try:
            part = self._build(node)
        finally:
            node.building.pop()
        setattr(node, self._name, part)
        return part


def build_all(node: Node) -> None:
    """Build each missing part, so that a wrong configuration ends the node before it opens a port."""
    for name, member in vars(type(node)).items():
        if isinstance(member, LazyPart):
            getattr(node, name)
