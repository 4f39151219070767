"""OpenAPI generation from endpoints and body types."""

import msgspec

from springtide.wire.openapi import TEXT, ApiInfo, Content, Endpoint, Parameter, build_openapi

INFO = ApiInfo(title="boats", version="v1", description="Where boats are.")


class Boat(msgspec.Struct, rename="camel"):
    """A boat."""

    tide_s: int


SAIL = Endpoint(
    method="POST",
    path="/boats/{name}:sail",
    summary="Sail",
    description="It has to be there.",
    body=Content(body_type=Boat, description="The boat as it was last seen."),
    responses={
        200: Content(body_type=list[Boat]),
        404: Content(media_type=TEXT, description="Gone."),
    },
    parameters=(
        Parameter(name="name", location="path", description="Its name."),
        Parameter(name="fast", description="With the motor.", is_flag=True),
    ),
)


def test_endpoint_is_documented_with_its_bodies_and_parameters() -> None:
    spec = build_openapi(INFO, [SAIL])

    sail = spec["paths"]["/boats/{name}:sail"]["post"]
    reference = {"$ref": "#/components/schemas/Boat"}
    assert (sail["summary"], sail["description"]) == ("Sail", "It has to be there.")
    assert sail["requestBody"] == {
        "required": True,
        "description": "The boat as it was last seen.",
        "content": {"application/json": {"schema": reference}},
    }
    assert sail["responses"]["200"] == {
        "description": "OK",
        "content": {"application/json": {"schema": {"type": "array", "items": reference}}},
    }
    assert sail["responses"]["404"]["description"] == "Gone."
    assert [(param["name"], param["in"], param["required"]) for param in sail["parameters"]] == [
        ("name", "path", True),
        ("fast", "query", False),
    ]
    assert spec["components"]["schemas"]["Boat"]["properties"] == {"tideS": {"type": "integer"}}
    assert spec["components"]["schemas"]["Boat"]["description"] == "A boat."


def test_methods_of_one_path_are_grouped() -> None:
    get = Endpoint(method="GET", path=SAIL.path, summary="Look", responses={200: Content()})

    spec = build_openapi(INFO, [SAIL, get])

    assert set(spec["paths"][SAIL.path]) == {"post", "get"}
    assert "requestBody" not in spec["paths"][SAIL.path]["get"]
