"""Tasks end with their owner, and their errors are logged."""

from __future__ import annotations

import asyncio

import pytest

from garrison.core.clock import SystemClock
from garrison.core.errors import CoordinationError
from garrison.core.tasks import (
    Retry,
    Stop,
    TaskSet,
    Wakeup,
    keep_bucket_watch_running,
    run_concurrently,
    run_with_restart_on_error,
    sleep_or_stop,
    start_task,
    wait_for_first,
)
from tests.support.clock import FakeClock
from tests.support.played import played


def test_parent_cancellation_propagates_while_a_child_task_is_shutting_down() -> None:
    async def scene() -> None:
        is_ending, may_end = asyncio.Event(), asyncio.Event()

        async def slow_to_end() -> None:
            try:
                await asyncio.Event().wait()
            finally:
                is_ending.set()
                await may_end.wait()

        async def own() -> None:
            task_set = TaskSet("test")
            task_set.start(slow_to_end(), name="slow")
            await asyncio.sleep(0)
            await task_set.cancel_all()

        owner = start_task(own(), name="owner")
        await is_ending.wait()
        owner.cancel()
        may_end.set()
        with pytest.raises(asyncio.CancelledError):
            await owner

    asyncio.run(scene())


def test_run_all_returns_all_results_and_cancels_the_others_on_a_failure() -> None:
    async def scene() -> None:
        begun, ended = asyncio.Event(), asyncio.Event()

        async def first() -> int:
            await begun.wait()
            return 1

        async def second() -> int:
            begun.set()
            return 2

        assert await run_concurrently(first(), second(), name="both") == [1, 2]

        async def endless() -> int:
            try:
                return await asyncio.get_running_loop().create_future()
            finally:
                ended.set()

        async def fails() -> int:
            raise ValueError("no")

        with pytest.raises(ValueError, match="no"):
            await run_concurrently(endless(), fails(), name="one")
        assert ended.is_set()

    asyncio.run(scene())


def test_a_wakeup_set_before_the_wait_is_not_lost() -> None:
    async def scene() -> None:
        wakeup, stop = Wakeup(), Stop()
        wakeup.set()
        wakeup.set()
        assert await wakeup.wait(stop)
        waiting = start_task(wakeup.wait(stop), name="wait")
        await asyncio.sleep(0)
        assert not waiting.done(), "it was heard once"
        wakeup.set()
        assert await waiting
        wakeup.set()
        wakeup.clear()
        waiting = start_task(wakeup.wait(stop), name="wait")
        await asyncio.sleep(0)
        stop.set()
        assert not await waiting and not await wakeup.wait(stop)

    asyncio.run(scene())


def test_pause_returns_after_its_duration_or_early_on_the_stop_signal() -> None:
    async def scene() -> None:
        clock, stop = FakeClock(), Stop()
        pausing = start_task(sleep_or_stop(clock, 5.0, stop), name="pause")
        await clock.advance(4.9)
        assert not pausing.done()
        await clock.advance(0.1)
        assert await pausing
        pausing = start_task(sleep_or_stop(clock, 5.0, stop), name="pause")
        await asyncio.sleep(0)
        stop.set()
        assert not await pausing and not await sleep_or_stop(clock, 5.0, stop)
        assert not stop.waiters

    asyncio.run(scene())


def test_a_failing_task_restarts_with_backoff_until_it_is_stopped() -> None:
    async def scene() -> None:
        clock, stop = FakeClock(), Stop()
        began: list[float] = []
        told: list[str] = []

        async def duty(stop: Stop) -> None:
            began.append(clock.monotonic())
            if len(began) < 4:
                raise PermissionError(13, "no")
            await stop.wait()

        keeping = start_task(
            run_with_restart_on_error(
                clock, duty, stop, name="duty", on_failure=lambda name, error: told.append(f"{name} {error}")
            ),
            name="duty",
        )
        await clock.advance(100.0)
        assert began == [0.0, 1.0, 3.0, 7.0], "with growing pauses"
        assert told == ["duty [Errno 13] no"] * 3
        stop.set()
        await asyncio.wait_for(keeping, 10.0)

    asyncio.run(scene())


def test_a_task_that_fails_during_shutdown_is_not_restarted() -> None:
    async def scene() -> None:
        clock, stop = FakeClock(), Stop()

        async def duty(stop: Stop) -> None:
            await stop.wait()
            raise OSError("at the end")

        keeping = start_task(run_with_restart_on_error(clock, duty, stop, name="duty"), name="duty")
        await asyncio.sleep(0)
        stop.set()
        await asyncio.wait_for(keeping, 10.0)

    asyncio.run(scene())


def test_wait_for_first_cancels_the_remaining_coroutines_but_not_the_remaining_futures() -> None:
    async def scene() -> None:
        kept = asyncio.get_running_loop().create_future()
        done = await wait_for_first(
            kept, asyncio.Event().wait(), asyncio.sleep(0, "first"), asyncio.sleep(0, "second")
        )
        assert done.result() == "first"
        owner = start_task(wait_for_first(kept, asyncio.Event().wait()), name="owner")
        await asyncio.sleep(0)
        owner.cancel()
        await asyncio.wait([owner])
        assert not kept.done() and asyncio.all_tasks() == {asyncio.current_task()}

    asyncio.run(scene())


def test_watch_restarts_after_a_coordination_error_but_propagates_other_exceptions(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr("garrison.core.tasks.WATCH_RETRY_DELAY_S", 0.0)
    ends = iter([CoordinationError("away"), None, KeyError("bug")])

    async def watch(stop: Stop) -> None:
        if (error := next(ends)) is not None:
            raise error

    with pytest.raises(KeyError, match="bug"):
        asyncio.run(keep_bucket_watch_running(SystemClock(), watch, Stop(), name="table"))


@played
async def test_a_retry_keeps_the_last_error_until_the_work_succeeds() -> None:
    clock, errors, seen = FakeClock(), [OSError("full"), OSError("read-only")], []
    retry = Retry(clock, "not written", (OSError,), 0.0)

    async def work() -> None:
        seen.append(retry.last_error)
        if errors:
            raise errors.pop(0)

    assert await retry.run(work, Stop())
    assert (seen, retry.last_error) == (["", "full", "read-only"], "")
