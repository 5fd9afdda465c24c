#!/bin/sh
# One psql call with a wrong password causes two failed logins in the log of a PostgreSQL server that offers TLS.
#
# Expected: the default `sslmode=prefer` tries a plain connection if TLS fails. Here TLS works, so one attempt is one line.
# Happens: libpq also treats the refused password as a failure of TLS, and logs in once more without TLS.
# Matters: a rule that counts failed logins reaches its limit after half as many attempts, depending on the client.
set -eu
folder=$(mktemp -d)
bin=$folder/root/usr/lib/postgresql/15/bin
as=
test "$(id -u)" != 0 || as="runuser -u nobody --"
trap '$as "$bin/pg_ctl" -s -D "$folder/data" stop || true; rm -rf "$folder"' EXIT
cd "$folder"
version=15.20-0+deb12u1
apt-get -qq -o APT::Sandbox::User=root download postgresql-15=$version postgresql-client-15=$version libpq5=$version
for package in *.deb; do dpkg -x "$package" root; done
LD_LIBRARY_PATH=$folder/$(dirname "$(find root -name libpq.so.5)")
export LD_LIBRARY_PATH
test -z "$as" || chown nobody "$folder"
port=$(python3 -c 'import socket; s = socket.socket(); s.bind(("127.0.0.1", 0)); print(s.getsockname()[1])')
echo right >password
$as "$bin/initdb" -N -D data -U ana -A scram-sha-256 --pwfile password --no-locale >/dev/null
$as openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=localhost -keyout data/server.key -out data/server.crt 2>/dev/null
$as "$bin/pg_ctl" -s -D data -l log -o "-h 127.0.0.1 -p $port -k $folder -c ssl=on" start
if PGPASSWORD=wrong "$bin/psql" -h 127.0.0.1 -p "$port" -U ana -c '' postgres 2>/dev/null; then exit 1; fi
grep 'password authentication failed' log
test "$(grep -c 'password authentication failed' log)" = 2
