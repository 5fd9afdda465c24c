"""Long-running jobs over the history of all nodes: rehearsals (rule backtests), hunts for indicators of compromise, and
checks for silent log sources.

    tool or API ─▶ cluster_serve ─▶ jobs_serve on each node ─▶ process_serve: replay, hunt or silence
                        ◀── progress and one report of each node, merged by `changes`, `hunt` or `silence`

A rehearsal on several nodes has a second step: the node that started it replays the `spool_store` files of all nodes.

See docs/rehearsal.md and docs/decisions/029-rehearsals.md.
"""
