"""`garrison` for tests of balancing: it waits seconds instead of a minute after an election."""

from __future__ import annotations

import sys

from garrison.cli.main import main
from garrison.cluster.balance import state as balance_course

STEADY_AFTER_ELECTION_S = 8.0

if __name__ == "__main__":
    balance_course.STEADY_AFTER_ELECTION_S = STEADY_AFTER_ELECTION_S
    sys.exit(main())
