#!/bin/sh
# Records that Python's SysLogHandler sends over TCP do not appear in rsyslog while the program runs.
#
# Expected: `SysLogHandler(address, socktype=SOCK_STREAM)` and rsyslog's `imtcp`, both with their defaults, pass on one record
# for each call of the logger.
# Happens: the handler ends a record with a NUL and never with a line feed, and `imtcp` waits for a line feed. Nothing is written
# while the connection lasts. When the program ends, all of its records come as a single one, joined by `#000`.
# Matters: a service that logs its failed logins this way is silent for days, and then raises one event that no rule matches.
# Append a line feed (`handler.append_nul = False` and a formatter that ends with "\n"), or let the receiver split at NUL.
set -eu
folder=$(mktemp -d)
server=
trap 'test -z "$server" || kill "$server"; wait; rm -rf "$folder"' EXIT
cd "$folder"
apt-get -qq -o APT::Sandbox::User=root download \
    rsyslog=8.2302.0-1+deb12u2 libestr0=0.1.11-1 libfastjson4=1.2304.0-1 liblognorm5=2.0.6-4
for package in *.deb; do dpkg -x "$package" root; done
LD_LIBRARY_PATH=$folder/$(dirname "$(find root -name libfastjson.so.4)")
export LD_LIBRARY_PATH
modules=$folder/$(dirname "$(find root -name imtcp.so)")
port=$(python3 -c 'import socket; s = socket.socket(); s.bind(("127.0.0.1", 0)); print(s.getsockname()[1])')
cat >conf <<CONF
module(load="imtcp")
input(type="imtcp" address="127.0.0.1" port="$port")
template(name="raw" type="string" string="%rawmsg%\n")
*.* action(type="omfile" file="$folder/received" template="raw")
CONF
root/usr/sbin/rsyslogd -v | head -n 1
root/usr/sbin/rsyslogd -n -f "$folder/conf" -i "$folder/pid" -M "$modules" &
server=$!
python3 - "$port" <<'PYTHON'
import logging.handlers
import pathlib
import socket
import sys
import time

address, received = ("127.0.0.1", int(sys.argv[1])), pathlib.Path("received")
print("python", sys.version.split()[0])
for _ in range(100):
    try:
        socket.create_connection(address, 1).close()
        break
    except OSError:
        time.sleep(0.1)


def lines(within_s):
    """Wait for the first received lines and return them."""
    until = time.monotonic() + within_s
    while time.monotonic() < until and not (received.exists() and received.read_text()):
        time.sleep(0.1)
    return received.read_text().splitlines() if received.exists() else []


handler = logging.handlers.SysLogHandler(address, socktype=socket.SOCK_STREAM)
log = logging.getLogger("shop")
log.addHandler(handler)
for user in ("ann", "bob", "eve"):
    log.error("login failed for %s", user)
before = lines(3)
print("while connected:", before)
handler.close()
after = lines(10)
print("after the end:  ", after)
assert before == [], "records arrive now"
assert len(after) == 1 and after[0].count("#000") == 2, "the records are apart now"
PYTHON
