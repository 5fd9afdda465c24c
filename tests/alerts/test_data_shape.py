"""A template of `data`, filled with values, equals the object of `record`."""

from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from garrison.alerts import data_shape
from garrison.alerts.data_shape import DataShapes, make_shape
from garrison.alerts.json_text import encode_json
from garrison.alerts.record import data_object
from garrison.analysis.event import STATIC_FIELDS
from tests.alerts.samples import event

names = st.lists(
    st.sampled_from(
        [b"a", b"A", b"a.b", b"a.c", b"a.b.c", b"z", b"a..b", b".", b'q"\\', b"srcip", b"srcip.x"]
    )
    | st.text(max_size=4).map(str.encode),
    max_size=8,
)


@given(st.lists(st.sampled_from(STATIC_FIELDS), max_size=4, unique=True), names)
def test_a_filled_template_equals_the_object(static: list[str], dynamic: list[bytes]) -> None:
    values = [b"v%d" % place for place in range(len(static) + len(dynamic))]
    subject = event(
        static=dict(zip(static, values, strict=False)),
        dynamic=list(zip(dynamic, values[len(static) :], strict=True)),
    )
    shape = make_shape((tuple(static), tuple(dynamic)))
    filled = b"".join(
        piece + values[place] for piece, place in zip(shape.pieces, shape.order, strict=False)
    ) + b"".join(shape.pieces[-1:])
    wanted = data_object(subject)
    assert filled == (encode_json(wanted) if wanted else b"")


def test_a_deeply_nested_name_gets_a_template() -> None:
    shape = make_shape(((), (b".".join([b"a"] * 5_000),)))
    assert shape.order == [0]
    assert b"".join(shape.pieces) == b'{"a":' * 5_000 + b'""' + b"}" * 5_000


def test_non_utf8_names_are_refused() -> None:
    with pytest.raises(TypeError):
        make_shape(((), (b"\xff",)))


def test_the_cache_is_bounded(monkeypatch: pytest.MonkeyPatch) -> None:
    shapes = DataShapes()
    long = ((), (b"n" * 9_000,))
    assert shapes.of(long) is not shapes.of(long)
    monkeypatch.setattr(data_shape, "MAX_KEPT_BYTES", 2_000)
    first = ((), (b"a",))
    kept = shapes.of(first)
    assert shapes.of(first) is kept
    for number in range(10):
        shapes.of(((), (b"b%d" % number,)))
    assert shapes.of(first) is not kept
    assert 0 < len(shapes._known) < 5
