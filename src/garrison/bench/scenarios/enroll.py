"""Benchmark scenario with many enrollments: first with limited concurrency, then all at the same time.

It opens no socket itself.
"""

from __future__ import annotations

from garrison.bench.run import BenchmarkRun, Enrolled


async def run_enrollment_benchmark(run: BenchmarkRun) -> None:
    """Run the enrollment benchmark: enroll agents at all managers with limited concurrency, then optionally as one
    burst.
    """
    options = run.options
    await run.start_load_processes(agent_count=max(options.clients, options.burst, 1))
    before, started_at = run.read_process_usage(), run.now()
    run.say(f"{options.agents} agents enroll, {options.clients} at a time ...")
    storm = await run.enroll_agents(options.agents, options.clients, managers=run.targets)
    _record_enrollment_measurements(run, "enroll", storm, options.agents)
    cpu_s = run.record_cpu_and_memory_usage(before, run.read_process_usage(), run.now() - started_at)
    if run.result.processes and storm.count:
        run.result.record_measurement("enroll: CPU of an agent", cpu_s / storm.count, "s", "less")
    if options.burst:
        run.say(f"{options.burst} agents want to enroll at the same moment ...")
        burst = await run.enroll_agents(options.burst, options.burst, managers=run.targets)
        _record_enrollment_measurements(run, "burst", burst, options.burst)


def _record_enrollment_measurements(
    run: BenchmarkRun, phase: str, enrolled: Enrolled, requested_count: int
) -> None:
    result = run.result
    result.record_measurement(f"{phase}: enrolled", enrolled.count, "", "more")
    result.record_measurement(f"{phase}: rate", enrolled.count / enrolled.seconds, "1/s", "more")
    result.record_duration_percentiles(f"{phase}: one enrollment", enrolled.took)
    result.record_measurement(f"{phase}: not enrolled", requested_count - enrolled.count, "", "less")
    for reason, times in sorted(enrolled.reasons.items(), key=lambda item: -item[1])[:5]:
        result.problems.append(f"{phase}: {times} times: {reason}")
