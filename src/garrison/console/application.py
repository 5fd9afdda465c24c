"""Answers requests: checks the session and the form, calls the page's handler, and shows faults as pages.

Without a log-in, only the log-in page and the assets are available. See docs/decisions/021-the-console.md.
"""

from __future__ import annotations

import asyncio
import base64
import logging
from collections.abc import Awaitable, Callable, Iterable, Mapping
from dataclasses import dataclass
from http.cookies import SimpleCookie
from urllib.parse import quote, urlencode

import orjson

from garrison.console.agents.bulk_runner import BulkOrders
from garrison.console.answer_cache import AnswerCache
from garrison.console.assets import PREFIX, assets_by_path
from garrison.console.languages import NAMES, ReaderLocale, choose_language, find_time_zone
from garrison.console.page import File, Outcome, Page, PageRoute, PageRouter, Redirect, safe_local_path
from garrison.console.ports import ApiAnswer, ApiCall, ApiFault, AskApi, parse_api_error
from garrison.console.render import build_environment, render_template
from garrison.console.session import RIGHTS_S, BrowserSession, BrowserSessions, error_message
from garrison.console.translations import load_catalogs
from garrison.console.visit import FormFields, Visit, decode_json_response
from garrison.core.clock import Clock
from garrison.core.entropy import Entropy
from garrison.core.log import printable
from garrison.web.request import BodyUnread

log = logging.getLogger(__name__)

MAX_STRANGER_BYTES = 16 * 1024
MAX_BYTES = 12 << 20
"""Greatest size of a form. A file of the ruleset may have ten million bytes."""

YEAR_S = 365 * 86400
THEMES = ("auto", "light", "dark")
HTML = "text/html; charset=utf-8"
_UNBUFFERED = (("Cache-Control", "no-store, no-transform"), ("X-Accel-Buffering", "no"))
"""Tells proxies to forward streams without a delay."""

ReadBody = Callable[[int], Awaitable[bytes]]


@dataclass(frozen=True, slots=True, kw_only=True)
class ConsoleRequest:
    """A request without its body. Names of `headers` are in lower case, and `path` is not decoded."""

    method: str
    path: str
    query: str
    headers: Mapping[str, str]
    address: str

    @property
    def here(self) -> str:
        """Path and query of this page."""
        return self.path + (f"?{self.query}" if self.query else "")


@dataclass(frozen=True, slots=True, kw_only=True)
class Response:
    """A response to the browser."""

    status: int
    body: File
    headers: tuple[tuple[str, str], ...] = ()


class Console:
    """The console of one node. `is_secure` is True if browsers use TLS."""

    def __init__(
        self,
        api: AskApi,
        routes: Iterable[PageRoute],
        clock: Clock,
        entropy: Entropy,
        *,
        node: str,
        is_secure: bool = True,
        recent: AnswerCache | None = None,
    ) -> None:
        self._api = api
        self._router = PageRouter(routes)
        self._clock = clock
        self._node = node
        self._cookie = "__Host-garrison" if is_secure else "garrison"
        self._secure = "; Secure" if is_secure else ""
        self._templates = build_environment()
        self._recent = recent or AnswerCache()
        self.sessions = BrowserSessions(entropy)
        self.orders = BulkOrders()

    async def answer(self, request: ConsoleRequest, read_body: ReadBody) -> Response:
        """Return the response; an internal error becomes a page too. `read_body` raises if the body is too long."""
        if request.path.startswith(PREFIX):
            return _serve_asset(request.path)
        cookies = _parse_cookies(request)
        reader_locale = self._choose_locale(request, cookies)
        session = self.sessions.find(cookies.get(self._cookie, ""), self._clock.monotonic())
        context = RequestContext(request, cookies, reader_locale, session)
        try:
            return await self._handle_request(context, read_body)
        except ApiFault as fault:
            return self._render_error_page(context, fault)
        except (asyncio.CancelledError, BodyUnread):
            raise
        except Exception:
            log.exception("A page of the console failed: %s", printable(request.path, 200))
            return self._render_page(context, Page("fault.html", {"fault": None}, 500))

    async def _handle_request(self, context: RequestContext, read_body: ReadBody) -> Response:
        request, session = context.request, context.session
        if request.method == "POST":
            if not _is_same_origin(request):
                return self._render_page(context, Page("stale.html", status=403))
            form = FormFields(
                (await read_body(MAX_BYTES if session else MAX_STRANGER_BYTES)).decode("utf-8", "replace")
            )
            if request.path == "/preferences":
                return _save_preferences(form, self._secure)
            if request.path == "/login":
                return await self._log_in(context, form)
            if session is not None and form["proof"] != session.proof:
                return self._render_page(context, Page("stale.html", status=403))
        elif request.method in ("GET", "HEAD"):
            form = FormFields("")
        else:
            return self._render_page(context, Page("missing.html", status=405))
        if session is None:
            return self._redirect_to_login(context)
        if request.path == "/login":
            return _redirect(safe_local_path(FormFields(request.query)["next"]))
        if request.path == "/logout" and request.method == "POST":
            self.sessions.end(session)
            return _redirect("/login", (("Set-Cookie", self._set_cookie("", 0)),))
        handler, parts = self._router.find(
            "GET" if request.method == "HEAD" else request.method, request.path
        )
        if handler is None:
            return self._render_page(context, Page("missing.html", status=404))
        await self._renew_token(session, request.address)
        await self._load_permissions(session, request.address)
        visit = Visit(
            path=request.path,
            parts=parts,
            query=FormFields(request.query),
            form=form,
            session=session,
            reader_locale=context.reader_locale,
            at=self._clock.now(),
            now=self._clock.monotonic(),
            address=request.address,
            api=self._api,
            recent=self._recent,
            orders=self.orders,
        )
        return self._to_response(context, await handler(visit))

    # -- logging in ---------------------------------------------------------------------------------------------------

    def _redirect_to_login(self, context: RequestContext) -> Response:
        """Redirect to the log-in page, which later returns to the requested page."""
        request = context.request
        if request.path == "/login":
            values = {"next": safe_local_path(FormFields(request.query)["next"]), "fault": None, "user": ""}
            return self._render_page(context, Page("login.html", values))
        wanted = (
            f"?{urlencode({'next': request.here})}" if request.method == "GET" and request.here != "/" else ""
        )
        return _redirect(f"/login{wanted}")

    async def _log_in(self, context: RequestContext, form: FormFields) -> Response:
        name, wanted = form["user"], safe_local_path(form["next"])
        basic = base64.b64encode(f"{name}:{form.raw('password')}".encode()).decode()
        call = ApiCall(
            method="POST",
            path="/security/user/authenticate",
            headers={"authorization": f"Basic {basic}"},
            address=context.request.address,
        )
        answer = await self._api(call)
        if answer.status != 200:
            values = {"next": wanted, "fault": _to_api_error(answer), "user": name}
            return self._render_page(context, Page("login.html", values, 401))
        token = str(orjson.loads(answer.content)["data"]["token"])
        session = self.sessions.begin(name, token, _token_lifetime_s(token), self._clock.monotonic())
        await self._load_permissions(session, context.request.address)
        return _redirect(wanted, (("Set-Cookie", self._set_cookie(session.id)),))

    async def _renew_token(self, session: BrowserSession, address: str) -> None:
        """Replace the token before it expires. Simultaneous requests renew it only once."""
        now = self._clock.monotonic()
        if not session.needs_renewal(now):
            return
        session.renewing = True
        try:
            headers = {"authorization": f"Bearer {session.token}"}
            answer = await self._api(
                ApiCall(method="POST", path="/x/v1/token", headers=headers, address=address)
            )
            if answer.status == 200:
                session.token = str(orjson.loads(answer.content)["data"]["token"])
                session.token_at, session.token_s = now, _token_lifetime_s(session.token)
        finally:
            session.renewing = False

    async def _load_permissions(self, session: BrowserSession, address: str) -> None:
        """Read the user's rights, so that pages show only permitted buttons."""
        now = self._clock.monotonic()
        if session.rights is not None and now - session.rights_at < RIGHTS_S:
            return
        headers = {"authorization": f"Bearer {session.token}"}
        path = "/security/users/me/policies"
        call = ApiCall(method="GET", path=path, headers=headers, address=address, is_counted=False)
        answer = await self._api(call)
        if answer.status == 200:
            session.store_permissions(orjson.loads(answer.content)["data"], now)

    def _set_cookie(self, value: str, age_s: int | None = None) -> str:
        age = "" if age_s is None else f"; Max-Age={age_s}"
        return f"{self._cookie}={value}; Path=/; HttpOnly; SameSite=Strict{self._secure}{age}"

    # -- answers ------------------------------------------------------------------------------------------------------

    def _render_error_page(self, context: RequestContext, fault: ApiFault) -> Response:
        """Return a page for a fault. After a refused form, the user returns to its page, which shows the reason."""
        session, request = context.session, context.request
        if fault.status == 401:
            if session is not None:
                self.sessions.end(session)
            return self._redirect_to_login(context)
        if (
            request.method == "POST"
            and session is not None
            and (back := _extract_path_and_query(request.headers.get("referer", "")))
        ):
            session.messages.append(error_message("Refused: %(reason)s", reason=fault.detail))
            return _redirect(back)
        return self._render_page(
            context, Page("fault.html", {"fault": fault}, fault.status if fault.status > 399 else 409)
        )

    def _to_response(self, context: RequestContext, outcome: Outcome) -> Response:
        if isinstance(outcome, Page):
            return self._render_page(context, outcome)
        if isinstance(outcome, Redirect):
            return _redirect(outcome.path)
        headers: tuple[tuple[str, str], ...] = ()
        if outcome.name:
            headers = (("Content-Disposition", f"attachment; filename*=UTF-8''{quote(outcome.name)}"),)
        if not isinstance(outcome.content, bytes):
            headers = (*headers, *_UNBUFFERED)
        return Response(status=200, body=outcome, headers=headers)

    def _render_page(self, context: RequestContext, page: Page) -> Response:
        request, session = context.request, context.session
        messages = []
        # A script shows only a part of its answer, so the messages wait for a whole page.
        if session is not None and "hx-request" not in request.headers:
            messages = list(session.messages)
            session.messages.clear()
        values = {
            "session": session,
            "allows": session.may if session is not None else lambda action: False,
            "messages": messages,
            "node": self._node,
            "path": request.path,
            "here": request.here,
            "theme": theme if (theme := context.cookies.get("theme")) in THEMES else "auto",
            **page.values,
        }
        text = render_template(
            self._templates, page.template, context.reader_locale, self._clock.now(), values
        )
        return Response(status=page.status, body=File(text.encode("utf-8", "replace"), HTML))

    def _choose_locale(self, request: ConsoleRequest, cookies: Mapping[str, str]) -> ReaderLocale:
        code = choose_language(cookies.get("language", ""), request.headers.get("accept-language", ""))
        return ReaderLocale(
            code, load_catalogs()[code], find_time_zone(cookies.get("zone", "").replace("%2F", "/"))
        )


@dataclass(frozen=True, slots=True)
class RequestContext:
    request: ConsoleRequest
    cookies: Mapping[str, str]
    reader_locale: ReaderLocale
    session: BrowserSession | None


def _serve_asset(path: str) -> Response:
    asset = assets_by_path().get(path)
    if asset is None:
        return Response(status=404, body=File(b"", "text/plain"))
    kept = (("Cache-Control", f"public, max-age={YEAR_S}, immutable"),)
    return Response(status=200, body=File(asset.content, asset.content_type), headers=kept)


def _parse_cookies(request: ConsoleRequest) -> dict[str, str]:
    jar: SimpleCookie = SimpleCookie()
    try:
        jar.load(request.headers.get("cookie", "")[:8192])
    except Exception:  # noqa: BLE001  the standard library raises several kinds for what browsers never send
        return {}
    return {name: cookie.value for name, cookie in jar.items()}


def _is_same_origin(request: ConsoleRequest) -> bool:
    """Return True for a form of this console. Browsers report its origin, and other sites cannot change that."""
    site = request.headers.get("sec-fetch-site")
    if site is not None:
        return site in ("same-origin", "none")
    origin = request.headers.get("origin")
    return origin is None or origin.partition("://")[2] == request.headers.get("host")


def _save_preferences(form: FormFields, secure: str) -> Response:
    """Store language and theme in cookies of the browser."""
    kept = [("language", form["language"], tuple(NAMES)), ("theme", form["theme"], THEMES)]
    headers = tuple(
        ("Set-Cookie", f"{name}={value}; Path=/; SameSite=Strict; Max-Age={YEAR_S}{secure}")
        for name, value, known in kept
        if value in known
    )
    return _redirect(safe_local_path(form["next"]), headers)


def _extract_path_and_query(url: str) -> str:
    """Return path and query of an address, or an empty text."""
    _, _, rest = url.partition("://")
    _, slash, path = rest.partition("/")
    return safe_local_path(f"/{path}") if slash else ""


def _redirect(path: str, headers: tuple[tuple[str, str], ...] = ()) -> Response:
    return Response(status=303, body=File(b"", "text/plain"), headers=(("Location", path), *headers))


def _to_api_error(answer: ApiAnswer) -> ApiFault:
    return parse_api_error(answer, decode_json_response(answer))


def _token_lifetime_s(token: str) -> float:
    """Return the lifetime of the token. The API has just issued it, so it needs no check."""
    part = token.split(".")[1]
    claims = orjson.loads(base64.urlsafe_b64decode(part + "=" * (-len(part) % 4)))
    return float(claims["exp"] - claims["nbf"])
