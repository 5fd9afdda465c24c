#!/bin/sh
# pySigma silently drops the modifier `cased` when `windash` follows it.
#
# Expected: `cased|windash` matches with the letter case, as `windash|cased` and `cased|contains` do, or is refused.
# Happens: the variants of the dash are plain texts again. The query equals that of `windash` alone.
# Matters: both modifiers meet in options whose case has a meaning, such as curl's -T (upload) and -t. The rule then
# matches both options in every backend. Write `cased` last.
set -eu
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
python3 -m venv "$folder/venv"
"$folder/venv/bin/pip" install --quiet --disable-pip-version-check pysigma==2.0.1
cd "$folder"
./venv/bin/python - <<'PYTHON'
from sigma.backends.test import TextQueryTestBackend
from sigma.collection import SigmaCollection

queries = {}
for modifiers in ("windash", "windash|cased", "cased|windash"):
    text = "title: t\nlogsource: {product: windows}\ndetection: {sel: {A|%s: -T}, condition: sel}" % modifiers
    (queries[modifiers],) = TextQueryTestBackend().convert(SigmaCollection.from_yaml(text))
    print(f"{modifiers}: {queries[modifiers]}")
assert queries["windash|cased"] != queries["windash"]
assert queries["cased|windash"] == queries["windash"], "the letter case is kept now"
PYTHON
