"""Every accepted option has an effect: code outside of the package `config` reads it."""

from __future__ import annotations

import re
from dataclasses import fields, is_dataclass
from pathlib import Path

from garrison.config import model

SOURCE = Path(model.__file__).parents[1]


def test_every_option_is_read_by_some_code() -> None:
    read: set[str] = set()
    for path in SOURCE.rglob("*.py"):
        if path.parent.name != "config":
            read.update(re.findall(r"\.([a-z_0-9]+)\b", path.read_text("utf-8")))
    options = {
        f"{each.__name__}.{field.name}"
        for each in vars(model).values()
        if is_dataclass(each) and isinstance(each, type) and each.__module__ == model.__name__
        for field in fields(each)
    }
    assert len(options) > 100
    assert not {option for option in options if option.rpartition(".")[2] not in read}
