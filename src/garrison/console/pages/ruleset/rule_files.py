"""Files of rules, decoders and lists, with an editor.

    /rules/files/rules/local_rules.xml?folder=etc/rules&copy=5710&of=0095-sshd_rules.xml&in=ruleset/rules

opens the file with an unsaved copy of a rule from the ruleset at its end.
"""

from __future__ import annotations

from dataclasses import replace
from typing import Any
from urllib.parse import urlencode

from garrison.console.page import Outcome, Page, PageRoute, Redirect, page_route
from garrison.console.pages.ruleset import logtest
from garrison.console.ports import ApiFault
from garrison.console.session import message
from garrison.console.texts.differences import diff_texts
from garrison.console.texts.drafts import TextDraft, draft_of_file, draft_of_form, merge_drafts
from garrison.console.texts.logtest_results import parse_logtest_result
from garrison.console.texts.rule_items import OWN_FOLDERS, is_custom_rule
from garrison.console.texts.rule_texts import find_rule_source, make_overwriting_copy, with_copy
from garrison.console.visit import CHANGED, WHOLE_LIST, Visit, encode_query, quote_path_segment

KINDS = {"rules": "rules", "decoders": "decoders", "lists": "list"}
"""Kinds of files, with their names in `/x/v1/validate`."""
MAX_EDITED = 1 << 20
PATIENT = {"wait_for_complete": True}
"""Lifts the time limit of a call, because each check reads the whole ruleset."""


def routes() -> list[PageRoute]:
    """Return the routes of `/rules/files`. They must precede `/rules/{id}`."""
    one = "/rules/files/{kind}/{name}"
    return [
        page_route("GET /rules/files", list_files),
        page_route("GET /rules/files/new", open_new_file),
        page_route(f"GET {one}", show_file),
        page_route(f"POST {one}", save_file),
        page_route(f"POST {one}/check", check_draft),
        page_route(f"POST {one}/delete", delete_file),
    ]


async def list_files(visit: Visit) -> Page:
    """Show all files of rules and decoders, custom ones first."""
    responses_by_kind = {
        kind: await visit.try_get(f"/{kind}/files", limit=WHOLE_LIST) for kind in ("rules", "decoders")
    }
    rows = [
        {**item, "kind": kind}
        for kind, part in responses_by_kind.items()
        if part.value
        for item in part.value["affected_items"]
    ]
    rows.sort(key=lambda item: (not is_custom_rule(item), item["kind"] != "rules", item["filename"]))
    faults = [part.fault for part in responses_by_kind.values() if part.fault]
    return Page("rules/files.html", {"items": rows, "faults": faults, "is_own": is_custom_rule})


async def open_new_file(visit: Visit) -> Redirect:
    """Open the editor for a new file."""
    kind, name = visit.query["kind"], visit.query["name"]
    if kind not in KINDS:
        raise ApiFault(404, "there are files of rules, decoders and lists")
    if kind != "lists" and not name.endswith(".xml"):
        name += ".xml"
    return Redirect(f"/rules/files/{kind}/{quote_path_segment(name)}?{urlencode({'folder': f'etc/{kind}'})}")


class _File:
    """The file of one request."""

    def __init__(self, visit: Visit) -> None:
        self.visit = visit
        self.kind, self.name = visit.parts["kind"], visit.parts["name"]
        if self.kind not in KINDS:
            raise ApiFault(404, "there are files of rules, decoders and lists")
        self.folder = visit.query["folder"] or f"etc/{self.kind}"
        self.api_path = f"/{self.kind}/files/{quote_path_segment(self.name)}"
        self.here = f"/rules/files/{self.kind}/{quote_path_segment(self.name)}"
        self.is_own = self.folder.startswith(OWN_FOLDERS)

    @property
    def place(self) -> dict[str, str]:
        """The folder as a parameter of API calls. Lists need none."""
        return {} if self.kind == "lists" else {"relative_dirname": self.folder}

    async def content(self) -> bytes | None:
        """Return the saved content, or None if there is no such file."""
        answer = await self.visit.send("GET", self.api_path, encode_query({"raw": True, **self.place}))
        return None if "json" in answer.content_type else answer.content

    async def checked(self, text: str) -> dict[str, Any]:
        """Return the faults in a text and the results for test logs, as values of the page."""
        logs = logtest.parse_log_lines(self.visit.form) if self.kind != "lists" else []
        try:
            data = await (
                self._validate_and_test_logs(text, logs[: logtest.MAX_LOGS]) if logs else self._validate(text)
            )
        except ApiFault as fault:
            if fault.status == 401:
                raise
            return {"fault": fault}
        trials = [
            parse_logtest_result(log, trial_response)
            for log, trial_response in zip(logs, data.get("trials", ()), strict=False)
        ]
        return {
            "faults": [self._add_file_location(diagnostic) for diagnostic in data["faults"]],
            "trials": trials,
            "left_out": len(logs) - len(trials) if trials else 0,
        }

    async def _validate(self, text: str) -> dict[str, Any]:
        kind = KINDS[self.kind]
        answer = await self.visit.do(
            "POST", "/x/v1/validate", text.encode(), kind=kind, file=self.name, **PATIENT
        )
        return dict(answer["data"])

    async def _validate_and_test_logs(self, text: str, logs: list[str]) -> dict[str, Any]:
        """Check the text and test the logs in one call, so that the ruleset is read only once."""
        about = await logtest.resolve_log_origin(self.visit)
        body = {"kind": self.kind, "file": self.name, "text": text, "logs": logs, **about}
        return dict((await self.visit.do("POST", "/x/v1/logtest/draft", body, **PATIENT))["data"])

    def _add_file_location(self, fault: dict[str, Any]) -> dict[str, Any]:
        """Return the fault. If it is in another file, the text names that file and its line."""
        if fault["file"] in (self.name, f"{self.folder}/{self.name}"):
            return fault
        return {**fault, "line": 0, "what": f"{fault['file']}:{fault['line']}: {fault['what']}"}

    def page(self, draft: TextDraft | None, **more: Any) -> Page:
        """Return the editor's page. `draft` is None for a text that cannot be edited here."""
        values = {
            "file": self,
            "query": urlencode({"folder": self.folder}),
            "draft": draft,
            "faults": None,
            "fault": None,
            "changes": diff_texts(draft.base, draft.text) if draft else None,
            "is_saved": False,
            "exists": True,
            "other": None,
            "goes_to": 0,
            "copied": "",
            **logtest.build_logtest_values(self.visit.form, ()),
        }
        return Page("rules/editor.html", {**values, **more})


def _make_diagnostic(what: str, expected: str = "") -> dict[str, Any]:
    return {"line": 0, "column": 0, "severity": "error", "what": what, "expected": expected}


async def show_file(visit: Visit) -> Page:
    """Show the saved file, or the file with a copy of another rule."""
    file = _File(visit)
    content = await file.content()
    if content is None and not file.is_own:
        raise ApiFault(404, "there is no such file")
    draft = draft_of_file(content or b"") if len(content or b"") <= MAX_EDITED else None
    if draft is None:
        return file.page(None)
    if visit.query["copy"].isdigit():
        text, line = await _append_rule_copy(visit, draft.text)
        return file.page(
            replace(draft, text=text), exists=content is not None, goes_to=line, copied=visit.query["copy"]
        )
    rule = visit.query["rule"]
    rule_source = find_rule_source(draft.text, int(rule)) if rule.isdigit() and len(rule) < 10 else None
    return file.page(
        draft, is_saved=True, exists=content is not None, goes_to=rule_source.line if rule_source else 0
    )


async def _append_rule_copy(visit: Visit, text: str) -> tuple[str, int]:
    number = int(visit.query["copy"][:9])
    rule_source = find_rule_source(text, number)
    if rule_source is not None:
        return text, rule_source.line
    of = quote_path_segment(visit.query["of"])
    shipped = await visit.raw(f"/rules/files/{of}", raw=True, relative_dirname=visit.query["in"])
    source = find_rule_source(shipped.decode("utf-8", "replace"), number)
    if source is None:
        raise ApiFault(404, f"there is no rule {number} in {visit.query['of']}")
    return with_copy(text, make_overwriting_copy(source))


async def check_draft(visit: Visit) -> Page:
    """Show the editor with the faults and changes of the text."""
    file, draft = _File(visit), draft_of_form(visit.form)
    return file.page(draft, exists=await file.content() is not None, **await file.checked(draft.text))


async def save_file(visit: Visit, *, is_first: bool = True) -> Outcome:
    """Save the file on all nodes. If another person has saved in the meantime, show both changes merged instead."""
    file, draft = _File(visit), draft_of_form(visit.form)
    content = await file.content()
    saved = draft_of_file(content or b"")
    if saved is None:
        destroyed = _make_diagnostic("the saved file is not UTF-8, so this editor would damage it")
        return file.page(draft, faults=[destroyed])
    if saved.started != draft.started:
        both, other = merge_drafts(draft, saved)
        return file.page(both, other=other, **await file.checked(both.text))
    query: dict[str, Any] = {"overwrite": True if content is not None else None, **file.place, **PATIENT}
    try:
        await visit.replace(file.api_path, content, draft.text.encode("utf-8", "replace"), **query)
    except ApiFault as fault:
        if fault.status == 401:
            raise
        if fault.status == CHANGED and is_first:  # between our look and the writing: look again
            return await save_file(visit, is_first=False)
        # The text must not be lost: it comes back with the reason.
        return file.page(
            draft, faults=[_make_diagnostic(fault.detail, fault.remedy)], exists=content is not None
        )
    visit.notify(message("%(file)s was saved. Each node applies it as soon as it arrives.", file=file.name))
    return Redirect(f"{file.here}?{urlencode({'folder': file.folder})}")


async def delete_file(visit: Visit) -> Redirect:
    """Delete the file on all nodes."""
    file = _File(visit)
    await visit.do("DELETE", file.api_path, **file.place, **PATIENT)
    visit.notify(message("%(file)s was deleted on all nodes.", file=file.name))
    return Redirect("/rules/lists" if file.kind == "lists" else "/rules/files")
