#!/bin/sh
# The field `uuid` in sudo's JSON log is not in the text form of a UUID.
#
# Expected: five groups of 8, 4, 4, 4 and 12 hexadecimal digits (RFC 9562, section 4).
# Happens: sudo writes each hyphen one byte late, so the groups have 10, 4, 4, 4 and 10 digits.
# Matters: a pattern or a schema for UUIDs rejects every record of `log_format=json`. Treat the field as plain text.
# The script calls the library function that formats this field, so it needs no root rights. It needs Debian 12.
set -eu
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
apt-get -qq -o APT::Sandbox::User=root download sudo=1.9.13p3-1+deb12u4
dpkg -x sudo_*.deb root
python3 - "$(find root -name libsudo_util.so.0)" <<'PYTHON'
import ctypes
import sys
import uuid

value = uuid.UUID("01234567-89ab-4def-8123-456789abcdef")
text = ctypes.create_string_buffer(37)
ctypes.CDLL(sys.argv[1]).sudo_uuid_to_string_v1(value.bytes, text, ctypes.c_size_t(len(text)))
print("standard:", value)
print("sudo:    ", text.value.decode())
assert [len(group) for group in text.value.split(b"-")] == [10, 4, 4, 4, 10], "the groups have changed"
PYTHON
