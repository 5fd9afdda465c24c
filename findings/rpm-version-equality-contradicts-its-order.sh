#!/bin/sh
# In rpm-version, two spellings of one version are neither less, nor greater, nor equal.
#
# Expected: `==` agrees with the order, as in the bindings of rpm itself: leading zeros and separators do not count.
# Happens: `evr_compare` gives 0 and the sort keys are equal, but `==` is False. An epoch of 0 does compare as equal.
# Matters: `installed == fixed or installed > fixed` calls a fixed package vulnerable, although `>=` does not.
# Compare `sortkey()` instead.
set -eu
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
python3 -m venv "$folder/venv"
"$folder/venv/bin/pip" install --quiet --disable-pip-version-check rpm-version==0.5.1
cd "$folder"
./venv/bin/python - <<'PYTHON'
from rpm_version import Evr, evr_compare

assert Evr.parse("0:2.6-1") == Evr.parse("2.6-1")
for texts in (("2.06-1.el9", "2.6-1.el9"), ("2.6-1.el9_4", "2.6-1.el9.4")):
    one, other = map(Evr.parse, texts)
    print(*texts, "<=", one <= other, ">=", one >= other, "==", one == other)
    assert evr_compare(*texts) == 0 and one.sortkey() == other.sortkey() and one <= other <= one
    assert one != other, "equality follows the order now"
PYTHON
