#!/bin/sh
# nginx keeps sending a client to a TCP upstream that accepts each connection and closes it without a byte.
#
# Expected: with `max_fails=1`, an upstream that serves nobody is left out, and `hash ... consistent` chooses another one.
# Happens: the stream module counts only a failed connect. The client reaches the same upstream at every attempt, and moves on
# only when that upstream closes its port.
# Matters: a manager that refuses an agent after reading its id holds this agent for ever behind the usual hash.
set -eu
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
apt-get -qq download 'nginx=1.22.*' 'libnginx-mod-stream=1.22.*'
for package in *.deb; do dpkg-deb -x "$package" .; done
usr/sbin/nginx -v
python3 - <<'PYTHON'
import socket
import subprocess
import threading
import time


def serve(listener):
    """Counts the connections, and closes each one."""
    while True:
        try:
            connection, _ = listener.accept()
        except OSError:
            return
        reached.append(listener)
        connection.close()


def attempt():
    with socket.create_connection(("127.0.0.1", front), timeout=10) as client:
        client.recv(1)
    return upstreams.index(reached[-1])


reached = []
*upstreams, spare = [socket.create_server(("127.0.0.1", 0)) for _ in range(3)]
front = spare.getsockname()[1]
spare.close()
servers = "".join(f"server 127.0.0.1:{each.getsockname()[1]} max_fails=1 fail_timeout=60s;" for each in upstreams)
with open("nginx.conf", "w") as file:
    file.write(f"""load_module usr/lib/nginx/modules/ngx_stream_module.so; daemon off; pid nginx.pid; events {{}}
        stream {{ upstream all {{ hash $remote_addr consistent; {servers} }}
        server {{ listen 127.0.0.1:{front}; proxy_pass all; }} }}""")
for upstream in upstreams:
    threading.Thread(target=serve, args=(upstream,), daemon=True).start()
nginx = subprocess.Popen(["usr/sbin/nginx", "-p", ".", "-e", "error.log", "-c", "nginx.conf"])
try:
    time.sleep(2)
    chosen = [attempt() for _ in range(10)]
    print("upstreams of ten attempts, all closed at once:", chosen)
    assert len(set(chosen)) == 1, "nginx now counts such a connection as a failure"
    upstreams[chosen[0]].shutdown(socket.SHUT_RD)
    after = attempt()
    print("upstream after the port was closed:", after)
    assert after != chosen[0]
finally:
    nginx.terminate()
PYTHON
