"""Every page of the console."""

from __future__ import annotations

from garrison.console.page import PageRoute
from garrison.console.pages import (
    account,
    agent,
    agents,
    alerts,
    drift,
    enrollment,
    failover,
    groups,
    jobs,
    journal,
    logtest,
    lost_agents,
    nodes,
    overview,
    rule_files,
    rules,
    versions,
)


def all_page_routes() -> tuple[PageRoute, ...]:
    """The routes of all pages."""
    return (
        *overview.routes(),
        *nodes.routes(),
        *agents.routes(),
        *lost_agents.routes(),
        *agent.routes(),
        *enrollment.routes(),
        *groups.routes(),
        *failover.routes(),
        *drift.routes(),
        *journal.routes(),
        *account.routes(),
        *alerts.routes(),
        *jobs.routes(),
        *rule_files.routes(),
        *rules.routes(),
        *logtest.routes(),
        *versions.routes(),
    )
