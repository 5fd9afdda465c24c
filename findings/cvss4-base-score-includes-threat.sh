#!/bin/sh
# The library cvss reports the threat-adjusted score of a CVSS 4.0 vector as its base score.
#
# Expected: `base_score` depends on the base metrics alone, as it does for CVSS 3.1 in the same library.
# Happens: with the threat metric E:U, `base_score` and `baseScore` in the JSON fall from 9.3 (critical) to 8.1 (high).
# Matters: advisories in OSV carry 4.0 vectors with E. A scanner that reads `base_score` for all versions ranks these
# CVEs below equal ones with 3.1 vectors. Cut the vector after its eleven base metrics.
set -eu
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
python3 -m venv "$folder/venv"
"$folder/venv/bin/pip" install --quiet --disable-pip-version-check cvss==3.6
cd "$folder"
./venv/bin/python - <<'PYTHON'
from cvss import CVSS3, CVSS4

three = "CVSS:3.1/AV:N/AC:L/PR:N/UI:N/S:U/C:H/I:H/A:H"
four = "CVSS:4.0/AV:N/AC:L/AT:N/PR:N/UI:N/VC:H/VI:H/VA:H/SC:N/SI:N/SA:N"
for kind, vector in ((CVSS3, three), (CVSS4, four)):
    print(kind.__name__, kind(vector).base_score, "with E:U", kind(vector + "/E:U").base_score)
assert CVSS3(three).base_score == CVSS3(three + "/E:U").base_score
assert CVSS4(four).base_score == 9.3
assert CVSS4(four + "/E:U").as_json()["baseScore"] == 8.1, "the base score leaves out the threat now"
PYTHON
