#!/bin/sh
# pySigma breaks a valid rule when a filter for it has a selection whose name begins with a digit or an underscore.
#
# Expected: a name that works in a rule's condition, such as `4624_admin`, works in a filter's condition too.
# Happens: the filter puts its random prefix in front of the name's first letter, which is in the middle of the name.
# The rule then fails with "Detection '4624__filt_..._admin' not defined".
# Matters: the error blames the rule, with a name that no file contains. A tool that skips failed rules loses every
# rule that the filter applies to. Begin the names in filters with a letter.
set -eu
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
python3 -m venv "$folder/venv"
"$folder/venv/bin/pip" install --quiet --disable-pip-version-check pysigma==2.0.1
cd "$folder"
./venv/bin/python - <<'PYTHON'
from sigma.backends.test import TextQueryTestBackend
from sigma.collection import SigmaCollection
from sigma.exceptions import SigmaConditionError

HEAD = "title: t\nlogsource: {product: windows}\n"


def query(text):
    try:
        return TextQueryTestBackend().convert(SigmaCollection.from_yaml(text))[0]
    except SigmaConditionError as error:
        return f"error: {error}"


for name, is_broken in (("admin_4624", False), ("4624_admin", True), ("_admin", True)):
    inside = query(HEAD + "detection: {sel: {A: 1}, %s: {User: ana}, condition: sel and not %s}" % (name, name))
    rule = HEAD + "name: base\ndetection: {sel: {A: 1}, condition: sel}\n---\n"
    beside = query(rule + HEAD + "filter: {rules: [base], %s: {User: ana}, condition: not %s}" % (name, name))
    print(f"{name}\n  in the rule: {inside}\n  in a filter: {beside}")
    assert not inside.startswith("error")
    assert "not defined" in beside if is_broken else beside == inside
PYTHON
