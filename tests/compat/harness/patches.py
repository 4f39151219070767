"""The two kinds of patch that the fake cluster applies."""

import copy


def merge_patch(old, patch):
    if not isinstance(patch, dict):
        return patch
    merged = dict(old) if isinstance(old, dict) else {}
    for key, value in patch.items():
        merged[key] = merge_patch(merged.get(key), value)
    return {key: value for key, value in merged.items() if value is not None}


def json_patch(old, steps):
    """Raise LookupError if a path is missing or a test fails."""
    item = copy.deepcopy(old)
    for step in steps:
        parent, key = locate(item, step["path"])
        if step["op"] == "test":
            value = parent.get(key) if isinstance(parent, dict) else parent[key]
            if value != step["value"]:
                raise KeyError(key)
        elif step["op"] == "remove":
            del parent[key]
        elif step["op"] == "add" and isinstance(parent, list):
            parent.insert(key, step["value"])
        else:
            parent[key] = step["value"]
    return item


def locate(item, pointer):
    """Return the container that a JSON pointer points into, and the key or index in it."""
    *tokens, last = pointer.split("/")[1:]
    parent = item
    for token in tokens:
        parent = parent[key_in(parent, token)]
    return parent, key_in(parent, last)


def key_in(container, token):
    if isinstance(container, dict):
        return token.replace("~1", "/").replace("~0", "~")
    return len(container) if token == "-" else int(token)
