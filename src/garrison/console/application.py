"""Handles browser requests: checks the session and the form, calls the page's handler, and shows errors as pages.

Without a log-in, only the steps of a login and the assets are available. See docs/decisions/021-the-console.md.
"""

from __future__ import annotations

import asyncio
import hmac
import logging
from collections.abc import Awaitable, Callable, Iterable
from dataclasses import dataclass, field, replace
from typing import Any
from urllib.parse import quote, urlencode

from garrison.console.agents.bulk_runner import BulkActionRunner
from garrison.console.answer_cache import ResponseCache
from garrison.console.assets import PREFIX, assets_by_path
from garrison.console.cookies import SESSION_COOKIE, YEAR_S, Cookies
from garrison.console.languages import LANGUAGE_NAMES, ReaderLocale, choose_language, find_time_zone
from garrison.console.login import LoginVisit, build_login_page
from garrison.console.marks import fill_marks
from garrison.console.navigation import remove_refused_links
from garrison.console.page import File, Outcome, Page, PageRoute, PageRouter, Redirect, safe_local_path
from garrison.console.page_table import all_login_routes
from garrison.console.ports import (
    FACTOR_MISSING,
    ApiCall,
    ApiCaller,
    ApiFault,
    ConsoleRequest,
    parse_api_error,
)
from garrison.console.render import build_jinja_environment, render_template
from garrison.console.session import (
    BrowserSession,
    BrowserSessions,
    TranslatedText,
    decode_messages,
    derive_proof,
    encode_messages,
    error_message,
)
from garrison.console.translations import load_catalogs
from garrison.console.visit import FormFields, Visit, decode_json_response
from garrison.core.clock import Clock
from garrison.core.entropy import Entropy
from garrison.core.log import printable
from garrison.core.rpc import validate_and_convert
from garrison.web.answers.logins import CurrentSession
from garrison.web.request import BodyUnread

log = logging.getLogger(__name__)

MAX_ANONYMOUS_FORM_BYTES = 16 * 1024
MAX_FORM_BYTES = 12 << 20
"""The maximum size of a logged-in user's form. A ruleset file may have ten million bytes."""

MESSAGES_COOKIE, CHANGE_COOKIE = "garrison-messages", "garrison-change"
"""They carry the messages for the next page, and a new value after each change, to whichever node comes next."""

THEMES = ("auto", "light", "dark")
HTML = "text/html; charset=utf-8"
_UNBUFFERED = (("Cache-Control", "no-store, no-transform"), ("X-Accel-Buffering", "no"))
"""Tells proxies to forward streams without a delay."""

ReadBody = Callable[[int], Awaitable[bytes]]


@dataclass(frozen=True, slots=True, kw_only=True)
class Response:
    """A response to the browser."""

    status: int
    body: File
    headers: tuple[tuple[str, str], ...] = ()


class Console:
    """The web console application of one node, which turns browser requests into responses.

    `is_secure` is True if browsers connect over TLS.
    """

    def __init__(
        self,
        api: ApiCaller,
        routes: Iterable[PageRoute],
        clock: Clock,
        entropy: Entropy,
        *,
        node: str,
        is_secure: bool = True,
        response_cache: ResponseCache | None = None,
    ) -> None:
        self._api = api
        self._router = PageRouter(routes)
        self._clock = clock
        self._node = node
        self._entropy = entropy
        self._is_secure = is_secure
        self._login_routes = all_login_routes()
        self._templates = build_jinja_environment()
        self._response_cache = response_cache or ResponseCache()
        self.sessions = BrowserSessions()
        self.orders = BulkActionRunner()

    async def handle_request(self, request: ConsoleRequest, read_body: ReadBody) -> Response:
        """Handle one browser request and return the response.

        An internal error becomes an error page. `read_body` raises if the body is too long.
        """
        if request.path.startswith(PREFIX):
            return _serve_asset(request.path)
        cookies = Cookies(request.headers.get("cookie", ""), is_secure=self._is_secure)
        context = RequestContext(request, cookies, self._choose_locale(request, cookies))
        response = await self._respond(context, read_body)
        if context.session is not None and context.messages != context.received_messages:
            if context.messages:
                cookies.set_private(MESSAGES_COOKIE, encode_messages(context.messages, context.session.token))
            else:
                cookies.delete_private(MESSAGES_COOKIE)
        return replace(response, headers=(*response.headers, *cookies.to_headers()))

    async def _respond(self, context: RequestContext, read_body: ReadBody) -> Response:
        request = context.request
        try:
            return await self._route_request(context, read_body)
        except ApiFault as error:
            return self._render_error_page(context, error)
        except (asyncio.CancelledError, BodyUnread):
            raise
        except Exception:
            log.exception("A page of the console failed: %s", printable(request.path, 200))
            return self._render_page(context, Page("fault.html", {"fault": None}, 500))

    async def _route_request(self, context: RequestContext, read_body: ReadBody) -> Response:
        request = context.request
        method = "GET" if request.method == "HEAD" else request.method
        if method not in ("GET", "POST"):
            return self._render_page(context, Page("missing.html", status=405))
        if method == "POST" and not _is_same_origin(request):
            return self._render_page(context, Page("stale.html", status=403))
        if (method, request.path) == ("POST", "/preferences"):
            return _save_preferences(
                await _read_form(request, read_body, MAX_ANONYMOUS_FORM_BYTES), context.cookies
            )
        if login_step := self._login_routes.get(f"{method} {request.path}"):
            login = self._make_login_visit(
                context, await _read_form(request, read_body, MAX_ANONYMOUS_FORM_BYTES)
            )
            if (method, request.path) == ("GET", "/login"):
                if fault := await self._load_session(context):
                    return self._render_page(
                        context, await build_login_page(login, login.query["next"], fault)
                    )
                if context.session is not None:
                    return _redirect(safe_local_path(login.query["next"]))
            return self._handler_result_to_response(context, await login_step(login))
        await self._load_session(context)
        form = await _read_form(
            request, read_body, MAX_FORM_BYTES if context.session else MAX_ANONYMOUS_FORM_BYTES
        )
        is_logout = (method, request.path) == ("POST", "/logout")
        if method == "POST" and (context.session or is_logout) and not _has_proof(form, context.cookies):
            return self._render_page(context, Page("stale.html", status=403))
        if is_logout:
            return await self._log_out(context)
        if context.session is None:
            return _redirect_to_login(request)
        return await self._run_page(context, context.session, method, form)

    async def _run_page(
        self, context: RequestContext, session: BrowserSession, method: str, form: FormFields
    ) -> Response:
        request = context.request
        handler, parts = self._router.find_handler(method, request.path)
        if handler is None:
            return self._render_page(context, Page("missing.html", status=404))
        if method == "POST":
            context.cookies.set_private(CHANGE_COOKIE, self._entropy.bytes(8).hex())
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
            recent=self._response_cache,
            orders=self.orders,
            node=self._node,
            host=request.headers.get("host", ""),
            cookies=context.cookies,
            messages=context.messages,
        )
        if not isinstance(outcome := await handler(visit), Page):
            return self._handler_result_to_response(context, outcome)
        html = await fill_marks(
            visit,
            self._render_html(context, outcome),
            lambda name, values: render_template(
                self._templates, name, visit.reader_locale, visit.at, values
            ),
        )
        return _build_html_response(outcome.status, html)

    # -- sessions -----------------------------------------------------------------------------------------------------

    def _make_login_visit(self, context: RequestContext, form: FormFields) -> LoginVisit:
        request = context.request
        return LoginVisit(
            request=request,
            query=FormFields(request.query),
            form=form,
            cookies=context.cookies,
            api=self._api,
        )

    async def _load_session(self, context: RequestContext) -> ApiFault | None:
        """Ask the API for the session of the cookie, and put it into `context`. The cookie of an ended one is deleted.

        Return the reason if the API cannot tell. The cookie then stays, because it may be valid again later.
        """
        cookies = context.cookies
        if not (token := cookies.get_private(SESSION_COOKIE)):
            return None
        try:
            answer = await self._call_for_session("GET", context)
        except ApiFault as fault:
            if fault.status >= 500:
                return fault
            cookies.delete_private(SESSION_COOKIE)
            return None
        description = validate_and_convert(answer["data"], CurrentSession)
        context.session = self.sessions.update_session(token, description, cookies.get_private(CHANGE_COOKIE))
        context.received_messages = decode_messages(cookies.get_private(MESSAGES_COOKIE), token)
        context.messages = list(context.received_messages)
        return None

    async def _log_out(self, context: RequestContext) -> Response:
        """End the session and delete its cookie. Tell the user if other nodes may still accept the session."""
        context.cookies.delete_private(SESSION_COOKIE)
        context.session = None
        try:
            await self._call_for_session("DELETE", context)
        except ApiFault as fault:
            if fault.status >= 500:
                login = self._make_login_visit(context, FormFields(""))
                page = await build_login_page(login, "/", fault)
                return self._render_page(context, replace(page, values={**page.values, "here": "/login"}))
        return _redirect("/login")

    async def _call_for_session(self, method: str, context: RequestContext) -> Any:
        """Call the API's operation on the cookie's session, and return the decoded answer. Raises `ApiFault`."""
        response = await self._api(
            ApiCall(
                method=method,
                path="/x/v1/session",
                headers={"authorization": f"Bearer {context.cookies.get_private(SESSION_COOKIE)}"},
                address=context.request.address,
                is_counted=False,
            )
        )
        values = decode_json_response(response)
        if response.status != 200:
            raise parse_api_error(response, values)
        return values

    # -- responses ------------------------------------------------------------------------------------------------------

    def _render_error_page(self, context: RequestContext, error: ApiFault) -> Response:
        """Return the error page for an API error.

        After a rejected form, redirect back to the form's page and show the reason there.
        """
        session, request = context.session, context.request
        if error.status == 401:
            return _redirect_to_login(request)
        if error.code == FACTOR_MISSING:
            return _redirect("/account")
        if (
            request.method == "POST"
            and session is not None
            and (back := _extract_path_and_query(request.headers.get("referer", "")))
        ):
            context.messages.append(error_message("Refused: %(reason)s", reason=error.detail))
            return _redirect(back)
        return self._render_page(
            context, Page("fault.html", {"fault": error}, error.status if error.status > 399 else 409)
        )

    def _handler_result_to_response(self, context: RequestContext, handler_result: Outcome) -> Response:
        if isinstance(handler_result, Page):
            return self._render_page(context, handler_result)
        if isinstance(handler_result, Redirect):
            return _redirect(handler_result.path)
        headers: tuple[tuple[str, str], ...] = ()
        if handler_result.name:
            headers = (("Content-Disposition", f"attachment; filename*=UTF-8''{quote(handler_result.name)}"),)
        if not isinstance(handler_result.content, bytes):
            headers = (*headers, *_UNBUFFERED)
        return Response(status=200, body=handler_result, headers=headers)

    def _render_page(self, context: RequestContext, page: Page) -> Response:
        return _build_html_response(page.status, self._render_html(context, page))

    def _render_html(self, context: RequestContext, page: Page) -> str:
        request, session = context.request, context.session
        messages = []
        # A script shows only a part of the response, so the messages wait for a whole page.
        if session is not None and "hx-request" not in request.headers:
            messages = list(context.messages)
            context.messages.clear()
        values = {
            "session": session,
            "allows": session.is_action_allowed if session is not None else lambda action: False,
            "messages": messages,
            "node": self._node,
            "path": request.path,
            "entered": FormFields(""),
            "refused_action": "",
            "here": request.path_with_query,
            "theme": theme if (theme := context.cookies.get("theme")) in THEMES else "auto",
            **page.values,
        }
        html = render_template(
            self._templates, page.template, context.reader_locale, self._clock.now(), values
        )
        return html if session is None else remove_refused_links(html, session.is_action_allowed)

    def _choose_locale(self, request: ConsoleRequest, cookies: Cookies) -> ReaderLocale:
        code = choose_language(cookies.get("language"), request.headers.get("accept-language", ""))
        return ReaderLocale(
            code, load_catalogs()[code], find_time_zone(cookies.get("zone").replace("%2F", "/"))
        )


@dataclass(slots=True)
class RequestContext:
    request: ConsoleRequest
    cookies: Cookies
    reader_locale: ReaderLocale
    session: BrowserSession | None = None
    received_messages: list[TranslatedText] = field(default_factory=list)
    messages: list[TranslatedText] = field(default_factory=list)
    """The messages that no page has shown yet."""


def _build_html_response(status: int, html: str) -> Response:
    return Response(status=status, body=File(html.encode("utf-8", "replace"), HTML))


def _serve_asset(path: str) -> Response:
    asset = assets_by_path().get(path)
    if asset is None:
        return Response(status=404, body=File(b"", "text/plain"))
    cache_headers = (("Cache-Control", f"public, max-age={YEAR_S}, immutable"),)
    return Response(status=200, body=File(asset.content, asset.content_type), headers=cache_headers)


async def _read_form(request: ConsoleRequest, read_body: ReadBody, max_bytes: int) -> FormFields:
    body = await read_body(max_bytes) if request.method == "POST" else b""
    return FormFields.parse_body(body, request.headers.get("content-type", ""))


def _has_proof(form: FormFields, cookies: Cookies) -> bool:
    """Return True if the form has the CSRF token of the browser's session, or if the browser has no session."""
    token = cookies.get_private(SESSION_COOKIE)
    return not token or hmac.compare_digest(form["proof"].encode(), derive_proof(token).encode())


def _redirect_to_login(request: ConsoleRequest) -> Response:
    """Redirect to the login page, which later returns to the requested page. A page that updates itself reloads."""
    if request.method == "GET" and "hx-request" in request.headers:
        return Response(status=401, body=File(b"", "text/plain"), headers=(("HX-Refresh", "true"),))
    if request.method == "GET" and request.path_with_query != "/":
        return _redirect(f"/login?{urlencode({'next': request.path_with_query})}")
    return _redirect("/login")


def _is_same_origin(request: ConsoleRequest) -> bool:
    """Return True unless the browser reports that the request comes from another site.

    This protects forms against CSRF.
    """
    site = request.headers.get("sec-fetch-site")
    if site is not None:
        return site in ("same-origin", "none")
    origin = request.headers.get("origin")
    return origin is None or origin.partition("://")[2] == request.headers.get("host")


def _save_preferences(form: FormFields, cookies: Cookies) -> Response:
    """Return a redirect to the form's `next` page that stores the chosen language and theme in cookies."""
    for name, allowed_values in (("language", tuple(LANGUAGE_NAMES)), ("theme", THEMES)):
        if form[name] in allowed_values:
            cookies.set_preference(name, form[name])
    return _redirect(safe_local_path(form["next"]))


def _extract_path_and_query(url: str) -> str:
    """Return the path and query of a URL, or an empty string if it has no path."""
    _, _, rest = url.partition("://")
    _, slash, path = rest.partition("/")
    return safe_local_path(f"/{path}") if slash else ""


def _redirect(path: str) -> Response:
    return Response(status=303, body=File(b"", "text/plain"), headers=(("Location", path),))
