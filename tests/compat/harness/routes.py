"""The HTTP routes of a running server, and the operations in its OpenAPI document."""

from tests.compat.harness.servers import server_entry

SCHEMA_DEPTH_MAX = 4
UNKNOWN_PATH = "/no-such-path"


def call_routes(name, main, pages=None):
    """Call each route that routes.json lists for this server."""
    entry = server_entry(name)
    seen = {}
    for section, endpoint in (("routes", main), ("pages", pages)):
        for route in entry.get(section, ()):
            seen[f"http: {name} {section} {route}"] = call_route(endpoint, *route.split())
    return seen


def call_route(endpoint, method, path):
    response = endpoint.request(method, path)
    # The 404 of a route that exists differs from that of a path that does not.
    unknown = endpoint.request(method, UNKNOWN_PATH).text.replace(UNKNOWN_PATH, path.split("?")[0])
    is_unknown = response.status == 404 and response.text == unknown
    seen = {"served": not is_unknown and response.status not in (401, 403, 405, 500)}
    if response.status == 200 and method == "GET" and path != "/readyz":
        seen["status"] = 200
        if path == "/openapi.json":
            seen["operations"] = operations(response.json())
        elif path == "/v1/status":
            seen["fields"] = dict.fromkeys(response.json(), 1)
    return seen


def operations(document):
    found = {}
    for path, methods in document["paths"].items():
        for method, operation in methods.items():
            answers = {}
            for code, response in operation["responses"].items():
                if code.startswith("2"):
                    answers[code] = bodies(response, document)
            parameters = operation.get("parameters", ())
            found[f"{method.upper()} {path}"] = {
                "parameters": {each["name"]: each["in"] for each in parameters},
                "body": bodies(operation.get("requestBody", {}), document),
                "answers": answers,
            }
    return found


def bodies(message, document):
    return {
        media_type: properties(content.get("schema", {}), document)
        for media_type, content in message.get("content", {}).items()
    }


def properties(schema, document, depth=0):
    """The property names of a schema, whatever its components are called."""
    if not isinstance(schema, dict) or depth >= SCHEMA_DEPTH_MAX:
        return {}
    if "$ref" in schema:
        schema = document["components"]["schemas"][schema["$ref"].rpartition("/")[2]]
    found = {}
    for name, nested in schema.get("properties", {}).items():
        found[name] = properties(nested, document, depth + 1)
    for part in (*schema.get("anyOf", ()), schema.get("items"), schema.get("additionalProperties")):
        found |= properties(part, document, depth + 1)
    return found
