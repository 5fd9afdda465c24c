"""A test written as a coroutine: `@played` runs it to its end on a loop of its own."""

from __future__ import annotations

import asyncio
import functools
from collections.abc import Callable, Coroutine
from typing import ParamSpec

P = ParamSpec("P")


def played(scene: Callable[P, Coroutine[None, None, None]]) -> Callable[P, None]:
    """Return a plain test function that runs the coroutine function `scene`."""

    @functools.wraps(scene)
    def test(*arguments: P.args, **named: P.kwargs) -> None:
        asyncio.run(scene(*arguments, **named))

    return test
