"""Search in the alerts and events of all nodes, without a search cluster.

    request ──▶ every node ──▶ a child process reads the history, newest first ──▶ reply ──▶ merge

`messages` holds the requests and replies. `statement` turns a filter into SQL; `match` applies the same filter to one
alert of the live stream. The child process (`search_process`) can access only the history.
"""
