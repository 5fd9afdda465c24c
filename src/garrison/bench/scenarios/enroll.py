"""Many enrollments: first with a limited number of clients, then all at the same time. It opens no socket itself."""

from __future__ import annotations

from garrison.bench.run import BenchmarkRun, Enrolled


async def play(run: BenchmarkRun) -> None:
    """Enroll agents at all managers, then a burst."""
    options = run.options
    await run.start_workers(agents=max(options.clients, options.burst, 1))
    before, at = run.usage(), run.now()
    run.say(f"{options.agents} agents enroll, {options.clients} at a time ...")
    storm = await run.enroll(options.agents, options.clients, places=run.targets)
    _record_results(run, "enroll", storm, options.agents)
    cpu_s = run.record_usage(before, run.usage(), run.now() - at)
    if run.result.processes and storm.count:
        run.result.note("enroll: CPU of an agent", cpu_s / storm.count, "s", "less")
    if options.burst:
        run.say(f"{options.burst} agents want to enroll at the same moment ...")
        burst = await run.enroll(options.burst, options.burst, places=run.targets)
        _record_results(run, "burst", burst, options.burst)


def _record_results(run: BenchmarkRun, name: str, done: Enrolled, wanted: int) -> None:
    result = run.result
    result.note(f"{name}: enrolled", done.count, "", "more")
    result.note(f"{name}: rate", done.count / done.seconds, "1/s", "more")
    result.record_durations(f"{name}: one enrollment", done.took)
    result.note(f"{name}: not enrolled", wanted - done.count, "", "less")
    for reason, times in sorted(done.reasons.items(), key=lambda item: -item[1])[:5]:
        result.problems.append(f"{name}: {times} times: {reason}")
