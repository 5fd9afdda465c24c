"""An OpenID Connect provider with scripted faults. It checks the client's secret and PKCE, and takes each code once."""

from __future__ import annotations

import base64
import hashlib
import json
import ssl
import threading
from collections.abc import Callable
from contextlib import suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any
from urllib.parse import parse_qsl, urlsplit

import jwt
from cryptography.hazmat.primitives.asymmetric import ec

CLIENT_ID, CLIENT_SECRET = "garrison", "planted-client-secret"
CONSOLE_URL = "https://console"


def new_key() -> ec.EllipticCurvePrivateKey:
    return ec.generate_private_key(ec.SECP256R1())


class _Request(BaseHTTPRequestHandler):
    server: ScriptedProvider

    def do_GET(self) -> None:
        form = dict(parse_qsl(self.rfile.read(int(self.headers.get("Content-Length", 0))).decode()))
        status, answer = self.server.answer(self.path, self.headers.get("Authorization", ""), form)
        body = answer if isinstance(answer, bytes) else json.dumps(answer).encode()
        with suppress(ConnectionError):
            self.wfile.write(b"HTTP/1.0 %d X\r\nContent-Length: %d\r\n\r\n%s" % (status, len(body), body))

    do_POST = do_GET


class ScriptedProvider(ThreadingHTTPServer):
    """A test changes `claims`, `userinfo`, `discovery`, `sign` or `key`, or puts a fixed answer into `answers`."""

    def __init__(self, get_timestamp: Callable[[], float], tls: Path | None = None) -> None:
        super().__init__(("127.0.0.1", 0), _Request)
        self.issuer = f"{'https' if tls else 'http'}://127.0.0.1:{self.server_port}"
        self.key = new_key()
        self.claims: dict[str, Any] = {"sub": "1", "preferred_username": "ann", "groups": ["/soc/tier1"]}
        self.userinfo: dict[str, Any] = {}
        self.discovery = {
            "issuer": self.issuer,
            "authorization_endpoint": f"{self.issuer}/authorize",
            "token_endpoint": f"{self.issuer}/token",
            "userinfo_endpoint": f"{self.issuer}/userinfo",
            "jwks_uri": f"{self.issuer}/keys",
        }
        self.sign: Callable[[dict[str, Any]], str] = lambda claims: jwt.encode(claims, self.key, "ES256")
        self.answers: dict[str, tuple[int, Any]] = {}
        self.refresh_token = ""
        """The only valid one, which changes with each use. Without it, a login gets none."""
        self._get_timestamp = get_timestamp
        self._requests_by_code: dict[str, dict[str, str]] = {}
        if tls:
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            context.load_cert_chain(tls, tls.with_suffix(".key"))
            self.socket = context.wrap_socket(self.socket, server_side=True)
        threading.Thread(target=self.serve_forever, args=(0.005,), daemon=True).start()

    def __exit__(self, *error: object) -> None:
        self.shutdown()
        self.server_close()

    @property
    def settings(self) -> dict[str, Any]:
        """The body of `PUT /x/v1/oidc` for this provider."""
        client = {"client_id": CLIENT_ID, "client_secret": CLIENT_SECRET}
        return {"issuer": self.issuer, "console_urls": [CONSOLE_URL], **client}

    def authorize(self, url: str) -> dict[str, str]:
        """Play the user's visit, and return the query of the callback."""
        request = dict(parse_qsl(urlsplit(url).query))
        assert (request["response_type"], request["code_challenge_method"]) == ("code", "S256")
        code = f"code-{request['state']}"
        self._requests_by_code[code] = request
        return {"code": code, "state": request["state"]}

    def answer(self, path: str, authorization: str, form: dict[str, str]) -> tuple[int, Any]:
        if path in self.answers:
            return self.answers[path]
        if path == "/token":
            return self._redeem_code(authorization, form)
        if path == "/keys":
            return 200, {"keys": [jwt.algorithms.ECAlgorithm.to_jwk(self.key.public_key(), as_dict=True)]}
        if path == "/userinfo":
            return (
                (200, {"sub": self.claims["sub"], **self.userinfo})
                if authorization == "Bearer a"
                else (401, {})
            )
        return 200, self.discovery

    def _redeem_code(self, authorization: str, form: dict[str, str]) -> tuple[int, Any]:
        if authorization != f"Basic {base64.b64encode(f'{CLIENT_ID}:{CLIENT_SECRET}'.encode()).decode()}":
            return 401, {"error": "invalid_client"}
        if form["grant_type"] == "refresh_token":
            if form["refresh_token"] != self.refresh_token:
                return 400, {"error": "invalid_grant"}
            self.refresh_token += "r"
            return 200, {"access_token": "a", "token_type": "Bearer", "refresh_token": self.refresh_token}
        request = self._requests_by_code.pop(form["code"], {})
        challenge = base64.urlsafe_b64encode(hashlib.sha256(form["code_verifier"].encode()).digest()).decode()
        if (request.get("code_challenge"), request.get("redirect_uri")) != (
            challenge[:-1],
            form["redirect_uri"],
        ):
            return 400, {"error": "invalid_grant"}
        now = int(self._get_timestamp())
        claims = {
            "iss": self.issuer,
            "aud": CLIENT_ID,
            "iat": now,
            "exp": now + 300,
            "nonce": request["nonce"],
        }
        tokens = {"access_token": "a", "token_type": "Bearer", "id_token": self.sign(claims | self.claims)}
        return 200, tokens | ({"refresh_token": self.refresh_token} if self.refresh_token else {})
