"""One detection for the whole cluster: an agent's memory follows it, and the master counts across agents.

    this node                                                                other nodes
    session ── checkpoints, each second ──▶  memory_sync ── store ── copy ─▶ the backup node
            ◀─ the memory of a new agent ──              ◀──── claim ──────▶ all trusted nodes
            ── facts and questions ───────▶  service ──────────────────────▶ the master's `inbox`

See docs/reliability.md, and docs/decisions/052-one-detection-for-the-cluster.md.
"""
