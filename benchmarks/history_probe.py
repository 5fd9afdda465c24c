"""Measures the searches of `benchmarks.history` with one engine, and prints one JSON object.

    history_probe.py ENGINE LOGS SINCE ADDRESS WORD NUMBER

`former` and `present` use the build on the path, each search in a fork as in a node. `chdb` needs no Garrison.
"""

from __future__ import annotations

import json
import os
import socket
import sys
import time
from pathlib import Path
from typing import Any

DAY_S, DAYS, BARS = 86400, 7, 84


def _forked(messages: Any, logs: Path, request: Any, is_present: bool) -> dict[str, float]:
    mine, theirs = socket.socketpair()
    if is_present:
        from garrison.core.process import ParentChannel
        from garrison.history.search.search_process import serve_search_request
    else:
        from garrison.search.engine_serve import serve as serve_search_request
    if not (child := os.fork()):
        time.monotonic = lambda: 0.0  # no time limit: at full size the former search takes minutes
        os.nice = lambda _: 0
        serve_search_request(ParentChannel(theirs) if is_present else theirs, logs)
        os._exit(0)
    theirs.close()
    if is_present:
        channel = ParentChannel(mine)
        channel.send(messages.encode_request(request))
        _pid, data = channel
    else:
        mine.sendall(messages.encode_question(request))
        mine.shutdown(socket.SHUT_WR)
        data = mine.makefile("rb").read().partition(b"\n")[2]
    reply = messages.decode_reply(data, object)
    usage = os.wait4(child, 0)[2]
    assert reply.reached == request.filter.since and not reply.faults, "the search was not complete"
    matched = sum(reply.low + reply.medium + reply.high) if hasattr(reply, "low") else reply.matched
    return {"cpu": usage.ru_utime + usage.ru_stime, "mb": usage.ru_maxrss / 1024, "matched": matched}


def garrison(
    is_present: bool, logs: Path, since: int, address: str, word: str, number: str
) -> dict[str, Any]:
    """Return CPU seconds, peak memory and matches of each search."""
    if is_present:
        from garrison.history.search import messages

        filter_kind, find_kind, count_kind = messages.AlertFilter, messages.FindAlerts, messages.CountAlerts
    else:
        from garrison.search import question as messages

        filter_kind, find_kind, count_kind = messages.Filter, messages.Find, messages.Tally

    def wanted(days: int, **more: Any) -> Any:
        return filter_kind(since=since, until=since + days * DAY_S - 0.001, **more)

    def find(days: int, want: int = 50, **more: Any) -> Any:
        return find_kind(filter=wanted(days, **more), want=want, within_s=120)

    clause = messages.Clause(field="data.srcip", op="=", value=address)
    requests = {
        "address": find(DAYS, 500, **({"address": address} if is_present else {"where": clause})),
        "word": find(1, text=word),
        "number": find(1, text=number),
        "histogram": count_kind(filter=wanted(DAYS), step_s=DAYS * DAY_S / BARS, buckets=BARS, within_s=120),
    }
    if not is_present:
        return {name: _forked(messages, logs, each, False) for name, each in requests.items()}
    requests["rules"] = messages.CountValues(filter=wanted(DAYS), by=("rule.id",), within_s=120)
    requests["newest"] = find(DAYS)
    requests["events"] = find(1, kind="events", address=address)
    runs = {name: [_forked(messages, logs, each, True) for _ in range(3)] for name, each in requests.items()}
    return {name: sorted(each, key=lambda run: run["cpu"])[1] for name, each in runs.items()}


def clickhouse(logs: Path, since: int, address: str, word: str, number: str) -> dict[str, Any]:
    """Return CPU seconds and matches in a warm session with one thread, on the same Parquet files."""
    from chdb.session import Session

    session = Session()
    session.query("SET max_threads = 1, max_parsing_threads = 1, use_query_condition_cache = 0")
    week = f"file('{logs}/history/alerts/*/*.parquet')"
    day = week.replace("/*/", time.strftime("/%Y-%m-%d/", time.gmtime(since)))
    newest = "SELECT 1, record FROM {} WHERE {} ORDER BY `@timestamp` DESC LIMIT 500"
    bar = f"intDiv(toUnixTimestamp(`@timestamp`), {DAYS * DAY_S // BARS}), `rule.level`"
    queries = {
        "address": newest.format(week, f"`source.ip` = '{address}' OR `destination.ip` = '{address}'"),
        "word": newest.format(day, f"positionCaseInsensitive(record, '{word}') > 0"),
        "number": newest.format(day, f"position(record, '{number}') > 0"),
        "histogram": f"SELECT count() / 3 FROM {week} GROUP BY GROUPING SETS (({bar}), (`rule.id`), (`agent.id`))",
        "rules": f"SELECT count(), min(`@timestamp`), max(`@timestamp`) FROM {week} GROUP BY `rule.id`",
    }
    found = {}
    for name, sql in queries.items():
        times = []
        for _ in range(3):
            began = time.process_time()
            rows = session.query(sql, "TSV").bytes().splitlines()
            times.append(time.process_time() - began)
        found[name] = {
            "cpu": sorted(times)[1],
            "matched": round(sum(float(row.split(b"\t")[0]) for row in rows)),
        }
    return found


if __name__ == "__main__":
    engine, given = sys.argv[1], (Path(sys.argv[2]), int(sys.argv[3]), *sys.argv[4:])
    print(json.dumps(clickhouse(*given) if engine == "chdb" else garrison(engine == "present", *given)))
