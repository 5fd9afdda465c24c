#!/bin/sh
# Code that mypyc compiled raises SystemError for a slice of bytes that ends before its start.
#
# Expected: `data[1:-1]` of one byte is b"", as in Python and as for a compiled slice of str.
# Happens: the compiled function raises "Negative size passed to PyBytes_FromStringAndSize".
# Matters: parsers strip quotes and brackets in this way. They pass their tests in Python and fail on short fields once
# they are compiled. This script needs a C compiler and Python's headers.
set -eu
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
python3 -m venv "$folder/venv"
"$folder/venv/bin/pip" install --quiet --disable-pip-version-check mypy==2.4.1 setuptools==84.2.1
cd "$folder"
cat >plain.py <<'PYTHON'
def of_bytes(data: bytes) -> bytes:
    return data[1:-1]

def of_text(text: str) -> str:
    return text[1:-1]
PYTHON
cp plain.py native.py
./venv/bin/mypy --version
./venv/bin/mypyc native.py >/dev/null
./venv/bin/python - <<'PYTHON'
import native, plain

print("Python:", plain.of_bytes(b"x"), "compiled, str:", repr(native.of_text("x")))
assert plain.of_bytes(b"x") == b"" and native.of_text("x") == ""
try:
    native.of_bytes(b"x")
except SystemError as error:
    print("compiled, bytes:", repr(error))
else:
    raise SystemExit("the compiled slice works now")
PYTHON
