"""Format 1 of the security document, which release 0.4.0 reads and writes. Release 0.6.0 removes this module. Pure.

That format has no number. It stores three things as false users, with their data in the password field:

    token:NAME              token$<SHA-256>$<created>$<expires>
    second:factors, id -1   {"factors": {...}, "roles": [...]}; the hash of each protected user begins with `totp$`
    settings:oidc, id -2    the provider's settings as JSON

Release 0.4.0 refuses format 2 as damaged. So it can neither overlook a second factor nor erase one.
"""

from __future__ import annotations

import json
import re
from collections.abc import Collection
from typing import Any

_FACTORS_ID, _OIDC_ID = -1, -2
_PROTECTED_PREFIX = "totp$"
_TOKEN = re.compile(r"token\$([0-9a-f]{64})\$([0-9]{1,15})\$([0-9]{1,15})")


def convert_to_format_1(members: dict[str, Any], protected_ids: Collection[int]) -> dict[str, Any]:
    """Return the document for the members of format 2. The users in `protected_ids` have or need a second factor."""
    values = dict(members)
    values["users"] = users = [
        user | {"password": _PROTECTED_PREFIX + user["password"]} if user["id"] in protected_ids else user
        for user in members["users"]
    ]

    def add_user(user_id: int, name: str, password: str, roles: Collection[int] = ()) -> None:
        user = {"id": user_id, "name": name, "password": password, "roles": roles}
        users.append(user | {"allow_run_as": False, "generation": 0})

    factors = {"factors": values.pop("factors"), "roles": values.pop("factor_roles")}
    if any(factors.values()):
        add_user(_FACTORS_ID, "second:factors", json.dumps(factors, separators=(",", ":")))
    for token in values.pop("tokens"):
        password = f"token${token['digest']}${token['created_at']}${token['expires_at']}"
        add_user(token["id"], f"token:{token['name']}", password, token["roles"])
    if (oidc := values.pop("oidc")) is not None:
        add_user(_OIDC_ID, "settings:oidc", json.dumps(oidc, separators=(",", ":")))
    return values


def convert_from_format_1(values: dict[str, Any]) -> dict[str, Any]:
    """Return the unchecked members of format 2. A damaged document raises the errors of `json` and of a lookup."""
    members = values | {"users": [], "tokens": [], "factors": {}, "factor_roles": [], "oidc": None}
    for user in values["users"]:
        password = user["password"]
        if user["id"] == _FACTORS_ID:
            stored = json.loads(password)
            members |= {"factors": stored["factors"], "factor_roles": stored["roles"]}
        elif user["id"] == _OIDC_ID:
            members["oidc"] = json.loads(password)
        elif match := _TOKEN.fullmatch(password):
            token = {"digest": match[1], "created_at": int(match[2]), "expires_at": int(match[3])}
            members["tokens"].append(user | token | {"name": user["name"].removeprefix("token:")})
        else:
            members["users"].append(user | {"password": password.removeprefix(_PROTECTED_PREFIX)})
    return members
