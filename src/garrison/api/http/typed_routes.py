"""Builds a `Route` from the signature of its handler. Pure.

    routes = TypedRoutes()

    @routes.add("PUT /x/v1/pets/{name}", "pet:update", "change a pet")
    async def change_pet(call: Call, api: Api, name: Annotated[str, NAME], body: Pet, force: bool = False) -> Message:

An argument is a path parameter if the path names it, the body if it is called `body`, and else a query parameter.
A struct stands for one query parameter for each of its members. CONTRIBUTING.md lists the types.
"""

from __future__ import annotations

import inspect
from collections.abc import Awaitable, Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from operator import itemgetter
from typing import Any, TypeVar, get_type_hints

import msgspec
from msgspec import NODEFAULT, Struct

from garrison.api.http import envelope
from garrison.api.http.annotations import Annotation, declare_members, declare_parameter, declare_parameters
from garrison.api.http.envelope import ApiReply, ResultTexts
from garrison.api.http.errors import malformed_request_error
from garrison.api.http.listing import ListOptions
from garrison.api.http.parameters import LIST, Parameter, Values, parse_list_options
from garrison.api.http.routes import OCTETS, Body, Call, Route, route
from garrison.api.ports import Api
from garrison.core.decoding import convert
from garrison.core.log import printable
from garrison.web.answers.results import Listed, Message

H = TypeVar("H", bound=Callable[..., Awaitable[Struct | ApiReply]])


class TypedRoutes:
    """The routes of one topic, in the order of their handlers."""

    def __init__(self) -> None:
        self._routes: list[Route] = []

    def __iter__(self) -> Iterator[Route]:
        return iter(self._routes)

    def add(
        self,
        method_and_path: str,
        actions: str,
        summary: str,
        *,
        message: str | ResultTexts = "",
        warn: Callable[[Any], str] = lambda result: "",
        fixed: Mapping[str, object] = {},
        **route_options: Any,
    ) -> Callable[[H], H]:
        """Return a decorator that declares its handler as an operation.

        `message` may name a `{parameter}`. It accompanies the result, unless `warn` returns another text for it.
        `fixed` are arguments that the caller does not choose, so that one handler
        can serve several operations. `route_options` are further members of `Route`.
        """

        def declare(handler: H) -> H:
            hints = get_type_hints(handler, include_extras=True)
            arguments = {
                argument.name: _declare_argument(argument, Annotation.read(hints[argument.name]))
                for argument in list(inspect.signature(handler).parameters.values())[2:]
                if argument.name != "body" and argument.name not in fixed
            }
            parameters = [parameter for argument in arguments.values() for parameter in argument.parameters]
            in_path = [parameter for parameter in parameters if f"{{{parameter.name}}}" in method_and_path]
            body_type = Annotation.read(hints["body"]) if "body" in hints else None
            noun = method_and_path.rpartition("/")[2]

            async def run(call: Call, api: Api) -> dict[str, Any] | ApiReply:
                values = {name: argument.read(call.values) for name, argument in arguments.items()}
                if body_type is not None:
                    values["body"] = _convert_body(call.body, body_type.base)
                result = await handler(call, api, **fixed, **values)
                if isinstance(result, ApiReply):
                    return result
                texts = message.format_map(call.values) if isinstance(message, str) else message
                return _wrap_result(result, noun, texts) | (
                    {"message": text} if (text := warn(result)) else {}
                )

            self._routes.append(
                route(
                    method_and_path,
                    actions,
                    summary,
                    run,
                    path=in_path,
                    query=[parameter for parameter in parameters if parameter not in in_path],
                    body=None if body_type is None else _declare_body(body_type),
                    result=hints["return"],
                    **route_options,
                )
            )
            return handler

        return declare


@dataclass(frozen=True, slots=True)
class _Argument:
    """The parameters behind one argument of a handler, and the function that makes its value from theirs."""

    parameters: Sequence[Parameter]
    read: Callable[[Values], Any]


def _declare_argument(argument: inspect.Parameter, declared: Annotation) -> _Argument:
    if declared.base is ListOptions:
        return _Argument(declared.find_note(tuple) or LIST, parse_list_options)
    if declared.is_struct:
        fields = msgspec.structs.fields(declared.base)
        return _Argument(
            declare_parameters(declared.base),
            lambda values: declared.base(**{field.name: values[field.encode_name] for field in fields}),
        )
    default = NODEFAULT if argument.default is inspect.Parameter.empty else argument.default
    return _Argument([declare_parameter(argument.name, default, declared)], itemgetter(argument.name))


def _declare_body(declared: Annotation) -> Body:
    body = declared.find_note(Body)
    if not declared.is_struct:
        assert body or declared.base is bytes, "a body that is no struct needs a `Body`"
        return body or Body(content_type=OCTETS)
    members = declare_members(declared.base)
    required = any(member.required for member in members) or (body is not None and body.required)
    return replace(body or Body(), members=members, required=required)


def _convert_body(body: Any, body_type: Any) -> Any:
    """Return a checked body as its struct. The items of a `dict` member are checked only here."""
    try:
        return convert(body, body_type) if isinstance(body, dict) else body
    except msgspec.ValidationError as error:
        raise malformed_request_error(printable(str(error), 200)) from error


def _wrap_result(result: Struct, noun: str, message: str | ResultTexts) -> dict[str, Any]:
    """Return the envelope of a result. `noun` names the items of a list without a `message`."""
    match result:
        case Message():
            return envelope.build_message_response(result.text)
        case Listed():
            ids = [(item_id, failed.error) for failed in result.failed_items for item_id in failed.id]
            failures = envelope.Failures(are_numbers=any(isinstance(item_id, int) for item_id, _ in ids))
            for item_id, error in ids:
                failures.add(str(item_id), error.code, error.message)
            texts = message or envelope.build_list_response_messages(noun, "were returned")
            assert isinstance(texts, ResultTexts), "a list needs three messages"
            data = msgspec.to_builtins(result)
            response = envelope.build_list_response(
                data["affected_items"], failures, texts, result.total_affected_items
            )
            return response | {"data": data | response["data"]}
    return envelope.build_data_response(msgspec.to_builtins(result), str(message))
