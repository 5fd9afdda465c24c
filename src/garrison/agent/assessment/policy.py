"""Parses and validates SCA policy files. Pure. A manager may have pushed the file, so its size and nesting are limited.

policy:        {id, file, name, description, references, regex_type}
requirements:  {title, condition, rules}       the policy is used only on hosts that pass them
variables:     {$name: text}
checks:        [{id, title, description, rationale, remediation, compliance, references, condition, rules}]
"""

from __future__ import annotations

from collections import Counter
from typing import Annotated, Literal

import msgspec
import yaml

from garrison.core.decoding import convert

MAX_DEPTH = 12
"""Maximum YAML nesting depth of a policy file. Normal policies have six levels."""

MAX_RULES, MAX_RULE_CHARS, MAX_VARIABLES = 10_000, 8192, 200
"""Limits of one policy, which bound the CPU time and memory that a pushed file can take."""

_LOADER = yaml.CBaseLoader if yaml.__with_libyaml__ else yaml.BaseLoader
"""A YAML loader that keeps every value a string, so that section 1.10 of a standard does not become 1.1."""


class InvalidPolicyFile(ValueError):
    """The file is not a valid SCA policy; the message says where the error is."""


class PolicyRequirements(msgspec.Struct, frozen=True, kw_only=True):
    """A list of SCA rules, with the condition that all, any or none of them must be true."""

    title: str
    condition: Literal["all", "any", "none", "all required", "any required"]
    rules: Annotated[
        tuple[Annotated[str, msgspec.Meta(max_length=MAX_RULE_CHARS)], ...], msgspec.Meta(min_length=1)
    ]
    regex_type: str = ""


class PolicyFileCheck(PolicyRequirements, frozen=True, kw_only=True):
    """One SCA check: its rules, with description, rationale, remediation and compliance references."""

    id: Annotated[int, msgspec.Meta(ge=1, lt=2**31)]
    description: str = ""
    rationale: str = ""
    remediation: str = ""
    references: tuple[str | dict[str, str], ...] | str = ()
    """YAML reads an unquoted `title: address` as a mapping. One stock policy has such a reference."""
    compliance: tuple[dict[str, tuple[str, ...] | str], ...] | Literal[""] = ()


class PolicyHeader(msgspec.Struct, frozen=True):
    """The `policy` section of an SCA policy file, which names and describes the policy."""

    id: Annotated[str, msgspec.Meta(min_length=1, max_length=256)]
    file: str
    name: str
    description: str = ""
    references: tuple[str, ...] | str = ()
    regex_type: str = ""


class PolicyFile(msgspec.Struct, frozen=True):
    """A parsed SCA policy file: header, checks, requirements and variables."""

    policy: PolicyHeader
    checks: Annotated[tuple[PolicyFileCheck, ...], msgspec.Meta(min_length=1)]
    requirements: PolicyRequirements | None = None
    variables: dict[Annotated[str, msgspec.Meta(pattern=r"^\$")], str] | Literal[""] = ""


def decode_policy(content: bytes) -> PolicyFile:
    """Parse and validate an SCA policy from YAML. Raises `InvalidPolicyFile`."""
    try:
        _reject_aliases_and_deep_nesting(content)
        policy_file = convert(yaml.load(content, _LOADER), PolicyFile, strict=False)
    except (yaml.YAMLError, msgspec.ValidationError) as error:
        raise InvalidPolicyFile(" ".join(str(error).split())) from error
    ((number, count),) = Counter(check.id for check in policy_file.checks).most_common(1)
    if count > 1:
        raise InvalidPolicyFile(f"{count} checks have the id {number}")
    rules = sum(
        len(policy_check.rules)
        for policy_check in (*policy_file.checks, policy_file.requirements)
        if policy_check
    )
    if rules > MAX_RULES or len(policy_file.variables) > MAX_VARIABLES:
        raise InvalidPolicyFile(f"it has more than {MAX_RULES} rules or more than {MAX_VARIABLES} variables")
    return policy_file


def _reject_aliases_and_deep_nesting(content: bytes) -> None:
    depth = 0
    for event in yaml.parse(content, _LOADER):
        depth += isinstance(event, yaml.CollectionStartEvent) - isinstance(event, yaml.CollectionEndEvent)
        if depth > MAX_DEPTH or isinstance(event, yaml.AliasEvent):
            line = event.start_mark.line + 1 if event.start_mark else 0
            raise InvalidPolicyFile(f"line {line}: aliases and more than {MAX_DEPTH} levels are not allowed")
