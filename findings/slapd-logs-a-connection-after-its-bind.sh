#!/bin/sh
# OpenLDAP's slapd sometimes logs the result of a bind before the line that names the client's address.
#
# Expected: `conn=N ... ACCEPT from IP=...` is the first line of a connection.
# Happens: slapd hands the connection to a worker thread before it writes that line, so a fast client overtakes it.
# Matters: only this line has the address. A reader that joins the lines in order gets a failed login without one.
set -eu
folder=$(mktemp -d)
server=
trap 'test -z "$server" || kill "$server"; rm -rf "$folder"' EXIT
cd "$folder"
version=2.5.13+dfsg-5
apt-get -qq -o APT::Sandbox::User=root download slapd=$version libldap-2.5-0=$version libltdl7 libodbc2 libwrap0
for package in *.deb; do dpkg -x "$package" root; done
LD_LIBRARY_PATH=$folder/$(dirname "$(find root -name libldap-2.5.so.0)")
export LD_LIBRARY_PATH
port=$(python3 -c 'import socket; s = socket.socket(); s.bind(("127.0.0.1", 0)); print(s.getsockname()[1])')
: >slapd.conf
root/usr/sbin/slapd -f slapd.conf -h "ldap://127.0.0.1:$port" -d stats 2>log &
server=$!
until grep -q 'slapd starting' log; do kill -0 "$server"; sleep 0.1; done
python3 - "$port" <<'PYTHON'
import re, socket, sys

BIND = b"\x30\x11\x02\x01\x01\x60\x0c\x02\x01\x03\x04\x04cn=a\x80\x01x"
for _ in range(5000):
    with socket.create_connection(("127.0.0.1", int(sys.argv[1]))) as client:
        client.sendall(BIND)
        client.recv(99)
first = {}
for number, kind in re.findall(r"conn=(\d+) \S+ (ACCEPT|RESULT)", open("log").read()):
    first.setdefault(number, kind)
late = list(first.values()).count("RESULT")
print(f"{late} of {len(first)} connections have their result before their address")
assert late
PYTHON
