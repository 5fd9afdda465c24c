#!/bin/sh
# pytest-xdist 3.8.0 ignores `xdist_group` under pytest 9.2.0, without a warning.
#
# Expected: with `--dist loadgroup`, all tests of one group run on one worker. pip installs both versions together.
# Happens: the tests of a group are spread over all workers. xdist appends the group to a private attribute of the test,
# which pytest 9.2 no longer reads. pytest 9.1.1 and xdist 3.9.0 each restore the groups.
# Matters: all tests still pass, but every worker starts its own copy of a shared cluster or compiles the same ruleset.
# Tests that were grouped because they share a port run at the same time.
set -eu
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
python3 -m venv venv
cat > test_group.py <<'PYTHON'
from pathlib import Path

import pytest


@pytest.mark.xdist_group("one")
@pytest.mark.parametrize("number", range(8))
def test_notes_its_worker(number, worker_id):
    Path("workers", worker_id).touch()
PYTHON
expect() {
  venv/bin/pip install --quiet --disable-pip-version-check "pytest==$1" "pytest-xdist==$2"
  rm -rf workers && mkdir workers
  venv/bin/pytest -q -n 2 --dist loadgroup test_group.py > output
  count=$(ls workers | wc -l)
  echo "pytest $1, xdist $2: one group ran on $count worker(s); $(tail -n 1 output)"
  [ "$count" -eq "$3" ]
}
expect 9.1.1 3.8.0 1
expect 9.2.0 3.8.0 2
expect 9.2.0 3.9.0 1
