"""Long jobs over the history of all nodes: rehearsals of rules, hunts for indicators, and checks for silence.

    tool or API ─▶ cluster_serve ─▶ jobs_serve on each node ─▶ process_serve: replay, hunt or silence
                        ◀── progress and one report of each node, merged by `changes`, `hunt` or `silence`

See docs/rehearsal.md and docs/decisions/029-rehearsals.md.
"""
