#!/bin/sh
# Hyperscan compiles a list of literals many times more slowly when they share one id.
#
# Expected: one id for a whole list, reported once, is the cheapest way to ask whether any of its words occurs.
# Happens: 1,500 literals with one id take over five times the CPU time of the same literals with an id each,
# with or without the flag SINGLEMATCH.
# Matters: lists of hashes or addresses in threat feeds and rules are long. Give each literal an id of its own.
set -eu
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
python3 -m venv "$folder/venv"
"$folder/venv/bin/pip" install --quiet --disable-pip-version-check hyperscan==0.9.1
"$folder/venv/bin/python" - <<'PYTHON'
import hashlib
import time

import hyperscan

words = [hashlib.sha256(b"%d" % number).hexdigest()[:8].encode() for number in range(1_500)]


def cost(name, ids, flags):
    began = time.process_time()
    hyperscan.Database().compile(expressions=words, ids=ids, elements=len(words), flags=flags, literal=True)
    took = time.process_time() - began
    print(f"{name}: {took:.3f} CPU seconds")
    return took


own = cost("an id each, SINGLEMATCH", list(range(len(words))), hyperscan.HS_FLAG_SINGLEMATCH)
plain = cost("one id, no flag", [0] * len(words), 0)
shared = cost("one id, SINGLEMATCH", [0] * len(words), hyperscan.HS_FLAG_SINGLEMATCH)
assert min(shared, plain) > 5 * own, "a shared id is cheap now"
PYTHON
