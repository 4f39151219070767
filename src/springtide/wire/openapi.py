"""Generates OpenAPI 3.1 documents.

Schemas are derived from the body types, and servers use the same endpoints in their route tables,
so the document matches the implementation.
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from http import HTTPStatus
from typing import Any, Final, Literal

import msgspec

OPENAPI: Final = "3.1.0"
JSON: Final = "application/json"
TEXT: Final = "text/plain; charset=utf-8"

Schema = dict[str, Any]
Schemas = Mapping[Any, Schema]


class Content(msgspec.Struct, frozen=True, kw_only=True):
    """A request or response body."""

    body_type: Any = str
    media_type: str = JSON
    description: str = ""


class Parameter(msgspec.Struct, frozen=True, kw_only=True):
    """A path, query or header parameter; only path parameters are required.

    `pattern` and `choices` restrict the value if they are set.
    """

    name: str
    description: str
    location: Literal["path", "query", "header"] = "query"
    is_flag: bool = False
    pattern: str = ""
    choices: tuple[str, ...] = ()


class Endpoint(msgspec.Struct, frozen=True, kw_only=True):
    """A method and path; `{name}` matches any text without `/` or `:`.

    An endpoint that `is_public` needs no authentication. A response of None has no body.
    """

    method: Literal["GET", "POST", "PUT", "PATCH", "DELETE"]
    path: str
    summary: str
    description: str = ""
    body: Content | None = None
    responses: Mapping[int, Content | None]
    parameters: tuple[Parameter, ...] = ()
    is_public: bool = False


class ApiInfo(msgspec.Struct, frozen=True, kw_only=True):
    """The `info` object of the document."""

    title: str
    version: str
    description: str


def build_openapi(info: ApiInfo, endpoints: Sequence[Endpoint]) -> dict[str, Any]:
    schemas, components = _schemas(endpoints)
    paths: dict[str, Schema] = {}
    for endpoint in endpoints:
        paths.setdefault(endpoint.path, {})[endpoint.method.lower()] = _operation(endpoint, schemas)
    return {
        "openapi": OPENAPI,
        "info": msgspec.to_builtins(info),
        "paths": paths,
        "components": {"schemas": {name: components[name] for name in sorted(components)}},
    }


def _schemas(endpoints: Iterable[Endpoint]) -> tuple[Schemas, dict[str, Schema]]:
    types = list(dict.fromkeys(content.body_type for content in _contents(endpoints)))
    result, components = msgspec.json.schema_components(
        types, ref_template="#/components/schemas/{name}"
    )
    return dict(zip(types, result, strict=True)), components


def _contents(endpoints: Iterable[Endpoint]) -> Iterator[Content]:
    for endpoint in endpoints:
        yield from (content for content in endpoint.responses.values() if content is not None)
        if endpoint.body is not None:
            yield endpoint.body


def _operation(endpoint: Endpoint, schemas: Schemas) -> Schema:
    result: Schema = {"summary": endpoint.summary}
    if endpoint.description:
        result["description"] = endpoint.description
    if endpoint.parameters:
        result["parameters"] = [_parameter(parameter) for parameter in endpoint.parameters]
    if endpoint.body is not None:
        result["requestBody"] = {"required": True, **_content(endpoint.body, schemas)}
    result["responses"] = {
        str(status): {
            "description": HTTPStatus(status).phrase,
            **({} if content is None else _content(content, schemas)),
        }
        for status, content in sorted(endpoint.responses.items())
    }
    return result


def _content(content: Content, schemas: Schemas) -> Schema:
    result: Schema = {"content": {content.media_type: {"schema": schemas[content.body_type]}}}
    if content.description:
        result["description"] = content.description
    return result


def _parameter(parameter: Parameter) -> Schema:
    result: Schema = {
        "name": parameter.name,
        "in": parameter.location,
        "required": parameter.location == "path",
        "description": parameter.description,
        "schema": {"type": "string"},
    }
    if parameter.pattern:
        result["schema"]["pattern"] = parameter.pattern
    if parameter.choices:
        result["schema"]["enum"] = list(parameter.choices)
    if parameter.is_flag:
        result["allowEmptyValue"] = True
    return result
