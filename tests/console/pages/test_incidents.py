"""The queue and the page of an incident, before a played API."""

from __future__ import annotations

import json
import re
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Any
from unittest.mock import ANY
from urllib.parse import parse_qs

from tests.console.incident_data import AT, list_incident_answers, make_incident, make_story
from tests.support.api.played import PlayedApi, answer_of, listed
from tests.support.api.played import played as play_api
from tests.support.console.pages import Lab, console
from tests.support.played import played

CHANGE = "PUT /x/v1/incidents"
STALE = answer_of({"detail": "Incident 7 was changed in the meantime.", "error": 6102}, 409)


@asynccontextmanager
async def open_console(folder: Path) -> AsyncIterator[tuple[Lab, PlayedApi]]:
    async with console(folder) as lab:
        api = play_api(lab)
        api.answers |= list_incident_answers("ana") | {CHANGE: listed({"id": 7})}
        yield lab, api


async def submit(lab: Lab, path: str, *pairs: tuple[str, str]) -> str:
    """Return the page that answers a form."""
    proof = lab.proof
    form: Any = [("proof", proof), *pairs]
    content = (await lab.ask("POST", path, form)).body.content
    assert isinstance(content, bytes)
    return content.decode()


def list_bodies(api: PlayedApi, key: str = CHANGE) -> list[Any]:
    return [json.loads(call.content) for call in api.calls if f"{call.method} {call.path}" == key]


@played
async def test_the_queue_asks_for_unclosed_incidents_and_passes_its_filters_on(tmp_path: Path) -> None:
    async with open_console(tmp_path) as (lab, api):
        assert "The queue may be incomplete" in await lab.get("/")
        await lab.get("/incidents?owner=me&since=7d&sort=first_at&status=closed")
        await lab.get("/incidents?owner=none&address=192.0.2.1")
        page = {"sort": "score", "order": "desc", "offset": "0", "limit": "50", "situation_since": ANY}
        assert api.asked("GET /x/v1/incidents") == [
            page | {"status": "open,acknowledged"},
            page | {"status": "closed", "owner": "wazuh", "since": "7d", "sort": "first_at", "order": "asc"},
            page | {"status": "open,acknowledged,closed", "unowned": "true", "address": "192.0.2.1"},
        ]


@played
async def test_an_empty_queue_reassures_only_without_gaps_and_filters(tmp_path: Path) -> None:
    async with open_console(tmp_path) as (lab, api):
        for gaps, path, is_calm in (
            ([], "/", True),
            (["late"], "/", False),
            ([], "/incidents?text=x", False),
        ):
            api.answers["GET /x/v1/incidents"] = listed(statuses={}, gaps=gaps)
            assert ("No incident needs you now" in await lab.get(path)) == is_calm


@played
async def test_a_user_who_may_not_see_agents_starts_on_another_page(tmp_path: Path) -> None:
    async with console(tmp_path, logged_in=False) as lab:
        await lab.node.user_with(
            "clerk", {"actions": ["group:read"], "resources": ["group:id:*"], "effect": "allow"}
        )
        await lab.log_in("clerk", "Another.Passw0rd")
        assert dict((await lab.ask("GET", "/")).headers)["Location"] == "/groups"


@played
async def test_a_partly_refused_change_names_the_colleague_and_keeps_selection_and_note(
    tmp_path: Path,
) -> None:
    async with open_console(tmp_path) as (lab, api):
        failure = {"error": {"code": 6102, "message": "stale"}, "id": [7]}
        api.answers[CHANGE] = listed({"id": 9}, failed_items=[failure])
        page = await submit(
            lab, "/incidents", ("id", "7@2"), ("id", "9@0"), ("act", "benign"), ("note", "a drill")
        )
        assert "Changed: #9" in page and "ana has changed #7 in the meantime." in page
        assert 'value="7@3" checked' in page and ">a drill</textarea>" in page
        (body,) = list_bodies(api)
        assert (body["revisions"], body["status"], body["verdict"]) == ({"7": 2, "9": 0}, "closed", "benign")


@played
async def test_a_merge_keeps_the_oldest_incident_and_the_others_lead_to_it(tmp_path: Path) -> None:
    async with open_console(tmp_path) as (lab, api):
        api.answers["POST /x/v1/incidents/merge"] = listed({"id": 7})
        api.answers["GET /x/v1/incidents/9/story"] = {"incident": make_incident("ana", id=9, merged_into=7)}
        assert "at least two" in await submit(lab, "/incidents", ("id", "9@0"), ("act", "merge"))
        await submit(lab, "/incidents", ("id", "9@0"), ("id", "7@3"), ("act", "merge"))
        assert [body["target"] for body in list_bodies(api, "POST /x/v1/incidents/merge")] == [7]
        assert dict((await lab.ask("GET", "/incidents/9")).headers)["Location"] == "/incidents/7"
        assert "#9 was merged into this one" in await lab.get("/incidents/7")


@played
async def test_a_split_whose_note_is_refused_says_that_it_was_made(tmp_path: Path) -> None:
    async with open_console(tmp_path) as (lab, api):
        api.answers["POST /x/v1/incidents/7/split"] = listed({"id": 7}, {"id": 10})
        api.answers[CHANGE] = answer_of({"detail": "no room for further notes", "error": 6104}, 400)
        form = ("id", "7@3"), ("act", "split"), ("activity", "0123456789ab"), ("note", "another cause")
        page = await submit(lab, "/incidents/7", *form)
        assert (
            "The change is made, but its note was refused: no room" in page
            and "another cause</textarea>" in page
        )


@played
async def test_a_merge_saves_a_typed_note_or_shows_it_again(tmp_path: Path) -> None:
    async with open_console(tmp_path) as (lab, api):
        api.answers["POST /x/v1/incidents/merge"] = listed({"id": 7})
        form = ("id", "9@0"), ("id", "7@3"), ("act", "merge"), ("note", "the same attacker")
        await submit(lab, "/incidents", *form)
        (merge,), (change,) = list_bodies(api, "POST /x/v1/incidents/merge"), list_bodies(api)
        assert (list(change["revisions"]), change["note"]) == (["7"], "the same attacker")
        assert change["key"] != merge["key"]
        api.answers[CHANGE] = answer_of({"detail": "no room for further notes", "error": 6104}, 400)
        page = await submit(lab, "/incidents", *form)
        assert "no room for further notes" in page and ">the same attacker</textarea>" in page


@played
async def test_a_stale_change_shows_the_unseen_work_and_keeps_the_note(tmp_path: Path) -> None:
    async with open_console(tmp_path) as (lab, api):
        notes = [{"at": AT, "author": name, "kind": "owner", "text": name} for name in ("ana", "ben")]
        api.answers |= {CHANGE: STALE, "GET /x/v1/incidents/7/story": make_story("ana", notes=notes)}
        page = await submit(
            lab, "/incidents/7", ("id", "7@1"), ("notes", "1"), ("act", "benign"), ("note", "mine")
        )
        warning = page.partition('role="alert"')[2].partition("</div>")[0]
        assert "assigned it to ben" in warning and "ana" not in warning
        assert page.count(">mine</textarea>") == 1 and 'value="7@3"' in page
        assert "new alerts or new work" in await lab.get("/incidents/7/news?seen=1-3-1")
        assert "new alerts or new work" not in await lab.get("/incidents/7/news?seen=3-3-11")


@played
async def test_a_note_survives_a_lost_master_and_is_sent_again_with_the_same_key(tmp_path: Path) -> None:
    async with open_console(tmp_path) as (lab, api):
        away = answer_of({"detail": "the cluster has no master now"}, 503)
        api.answers |= {CHANGE: away, "GET /x/v1/incidents/7/story": away}
        for text in ("first", "first", "second"):
            page = await submit(lab, "/incidents/7", ("id", "7@3"), ("note", text), ("act", "note"))
            assert "Send again" in page and f'name="note" value="{text}"' in page
        first, repeated, other = (body["key"] for body in list_bodies(api))
        assert first == repeated != other


@played
async def test_a_response_goes_only_to_ticked_hosts_and_only_against_the_incidents_address(
    tmp_path: Path,
) -> None:
    async with open_console(tmp_path) as (lab, api):
        api.answers["PUT /active-response"] = listed("001")
        assert "Block ana?" in await lab.get("/incidents/7/respond?response=drop600&subject=ana")
        for subject, agent in (("192.0.2.1", "001"), ("ana", "002"), ("ana", ""), ("ana", "001")):
            await submit(
                lab, "/incidents/7/respond", ("response", "drop600"), ("subject", subject), ("agent", agent)
            )
        assert api.asked("PUT /active-response") == [{"agents_list": "001"}]
        assert list_bodies(api, "PUT /active-response")[0]["alert"] == {"data": {"srcip": "ana"}}
        assert [body["note"] for body in list_bodies(api)] == ["drop600 against ana on ana"]


@played
async def test_a_closing_that_fails_on_a_new_activity_blames_no_colleague(tmp_path: Path) -> None:
    async with open_console(tmp_path) as (lab, api):
        api.answers[CHANGE] = answer_of({"detail": "Incident 7 has a new activity.", "error": 6102}, 409)
        form = ("id", "7@2"), ("act", "benign"), ("shown", "4000000000.5"), ("notes", "11")
        page = await submit(lab, "/incidents", *form)
        assert "has a new activity" in page and "ana has changed" not in page
        assert "The timeline has a new step." in await submit(lab, "/incidents/7", *form)


@played
async def test_an_account_that_looks_like_an_option_reaches_no_response_program(tmp_path: Path) -> None:
    async with open_console(tmp_path) as (lab, api):
        story = make_story("ana", accounts=["-l", "eve"])
        story["responses"] = [story["responses"][0] | {"name": "lock", "needs": "account"}]
        api.answers |= {"GET /x/v1/incidents/7/story": story, "PUT /active-response": listed("001")}
        for name in ("-l", "eve"):
            await submit(
                lab, "/incidents/7/respond", ("response", "lock"), ("subject", name), ("agent", "001")
            )
        assert [body["alert"]["data"] for body in list_bodies(api, "PUT /active-response")] == [
            {"dstuser": "eve"}
        ]


@played
async def test_the_first_sentences_blame_no_typing_error_and_name_no_minor_step(tmp_path: Path) -> None:
    plain = make_incident("x")["activities"][0] | {"tactics": []}

    def make(address: str, outcome: str, level: int, count: int = 1) -> dict[str, Any]:
        named = {"accounts": ["ben"], "description": f"level {level}"}
        return plain | named | {"address": address, "outcome": outcome, "level": level, "count": count}

    typo = [make("10.0.0.1", "failed", 5), make("10.0.0.1", "entered", 3)]
    attack = [make("45.0.0.1", "failed", 10), make("45.0.0.1", "entered", 3)]
    cases: list[tuple[dict[str, Any], str]] = [
        ({"activities": typo + attack}, "45.0.0.1 got into x as ben after failed attempts. The most serious"),
        ({"activities": typo}, "x raised 3 alerts, and the leading source is x."),
        (
            {"activities": [make("", "failed", 10), make("", "", 4)], "addresses": []},
            "x raised 3 alerts without a source address. The most serious step is level 10",
        ),
        ({"kind": "wave", "alert_count": 1}, "x raised 1 alert,"),
    ]
    async with open_console(tmp_path) as (lab, api):
        for changes, start in cases:
            api.answers["GET /x/v1/incidents/7/story"] = make_story("x", **changes)
            content = (await lab.ask("GET", "/incidents/7")).body.content
            assert isinstance(content, bytes)
            abstract = content.decode().partition('<p class="abstract">')[2].partition("</p>")[0]
            assert " ".join(re.sub("<[^>]*>", "", abstract).split()).startswith(start)


@played
async def test_the_filter_of_a_customer_narrows_a_pinned_search(tmp_path: Path) -> None:
    async with open_console(tmp_path) as (lab, api):
        search = {"id": "a", "name": "Loud", "query": "q=a%3D1%2Cb%3D2", "is_own": True, "is_pinned": True}
        api.answers["GET /x/v1/searches"] = listed(search)
        address = re.findall(r'hx-get="/alerts/pin\?([^"]*)"', await lab.get("/incidents?customer=north"))
        assert [parse_qs(query)["q"] for query in address] == [["(a=1,b=2);agent.customer=north"]]
