"""The marks of a bucket show exactly the copies that have changes which the bucket lost."""

from __future__ import annotations

from copy import deepcopy

from hypothesis import given
from hypothesis import strategies as st

from garrison.coordination.link import TIMELINE_KEY, BucketEntry
from garrison.coordination.timeline import (
    MAX_MARKS,
    Mark,
    Marks,
    advance_marks,
    append_mark,
    decode_marks,
    find_fork,
    mark_start,
    read_marks,
)
from tests.support.memory_coordination import Hub
from tests.support.played import played

History = tuple[BucketEntry, ...]
"""The model: all writes of a bucket. Each write is unique, so equal prefixes mean a common past."""


def make_mark(number: int, after: int = 0) -> Mark:
    return Mark(f"{number:032x}", after)


def find_entry(history: History) -> BucketEntry | None:
    return next((entry for entry in reversed(history) if entry.key == TIMELINE_KEY), None)


def list_marks(history: History) -> Marks:
    return decode_marks(find_entry(history))


def start(history: History, number: int) -> History:
    value = append_mark(find_entry(history), make_mark(number))
    return (*history, BucketEntry(key=TIMELINE_KEY, value=value, revision=len(history) + 1))


@given(st.lists(st.sampled_from(["write", "start"]) | st.integers(0, 40), max_size=40))
def test_the_fork_is_the_last_common_revision_of_each_copy_with_lost_changes(steps: list[str | int]) -> None:
    """A number returns to one of all earlier states, also to one of a branch that was left."""
    states = [start((), 0)]
    for number, step in enumerate(steps, 1):
        history = states[step % len(states)] if isinstance(step, int) else states[-1]
        write = BucketEntry(key=f"key{number}", value=b"", revision=len(history) + 1)
        states.append((*history, write) if step == "write" else start(history, number))
    bucket = start(states[-1], len(steps) + 1)
    for copy in states:
        common = sum(ours == theirs for ours, theirs in zip(copy, bucket, strict=False))
        fork = find_fork(list_marks(bucket), list_marks(copy), len(copy), is_same_table=True)
        assert (fork and fork.after) == (None if common == len(copy) else common)


def test_without_a_common_mark_only_the_same_table_has_a_fork() -> None:
    marks, known = (make_mark(1, 3), make_mark(2, 9)), (make_mark(3, 0),)
    assert find_fork(marks, known, 5, is_same_table=True) == marks[0]
    assert find_fork(marks, known, 5, is_same_table=False) is None
    assert find_fork(marks, (), 5, is_same_table=True) is None, "a copy of 0.4.0 knows no marks"


def test_the_marks_are_bounded_and_an_old_or_damaged_entry_takes_none_away() -> None:
    history: History = ()
    for number in range(MAX_MARKS + 1):
        history = start(history, number)
    marks = list_marks(history)
    assert [mark.after for mark in marks] == list(range(1, MAX_MARKS + 1))
    assert advance_marks(marks, history[-2]) == marks
    assert advance_marks(marks, BucketEntry(key=TIMELINE_KEY, value=b"[1]", revision=500)) == marks
    assert advance_marks(list_marks(history[:-1]), history[-1]) == marks


@played
async def test_a_bucket_that_goes_back_without_a_new_process_keeps_its_fork_after_later_writes() -> None:
    hub = Hub()
    bucket = await hub.link("one").open_bucket("agents")
    await mark_start(bucket, "process")
    snapshot, known = deepcopy(hub.tables), decode_marks(await bucket.get(TIMELINE_KEY))
    position = await bucket.put("lost", b"")
    hub.go_back(snapshot)
    await mark_start(bucket, "process")
    assert decode_marks(await bucket.get(TIMELINE_KEY)) == known
    for _ in range(2):
        marks = await read_marks(bucket, known, position, is_same_table=True)
        assert len(marks) == 2 and find_fork(marks, known, position, is_same_table=True) == marks[1]
        assert marks[1].after == position - 1
        await bucket.put("later", b"")
