"""The query language of searches, outputs and the API's parameter `q`. Pure. docs/queries.md describes it.

    text ──syntax──▶ Condition ──checks──▶ Check ──evaluator──▶ a test for items in memory
                                                 └─sql────────▶ a condition for SQLite or DuckDB

`checks` alone decides what a clause means. The evaluator and the SQL builder only apply that decision, so they agree.
"""
