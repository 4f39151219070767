"""Finds and merges kubeconfig files as kubectl does.

The sources are `--kubeconfig`, else the existing files in `$KUBECONFIG`, else `~/.kube/config`. The
first definition of a name or of the current context wins. Relative paths are resolved against their
file.
"""

import os
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any, Final

import msgspec

from springtide.base.suggestions import closest_match
from springtide.edge.cluster.errors import KubeconfigError
from springtide.wire import yaml
from springtide.wire.errors import DocumentError

VARIABLE: Final = "KUBECONFIG"
_HOME: Final = ".kube/config"
_SECTIONS: Final = {"clusters": "cluster", "users": "user", "contexts": "context"}
_PATHS: Final = ("certificate-authority", "client-certificate", "client-key", "tokenFile")

Fields = dict[str, Any]


class Kubeconfig(msgspec.Struct, frozen=True, kw_only=True):
    """The selected context. `document` is a kubeconfig with only that context."""

    context: str
    server: str
    document: Fields


def load_kubeconfig(path: str, context: str, *, environ: Mapping[str, str]) -> Kubeconfig | None:
    """Return the selected context, or None without a kubeconfig. Raises `KubeconfigError`."""
    files = [_read(Path(path))] if path else [_read(p) for p in _default_paths(environ)]
    if not files:
        return None
    merged = _merge(files)
    return _select_context(merged, context)


def _default_paths(environ: Mapping[str, str]) -> list[Path]:
    listed = environ.get(VARIABLE, "")
    if listed:
        return [
            path for name in listed.split(os.pathsep) if name and (path := Path(name)).is_file()
        ]
    home = Path(environ.get("HOME") or Path.home()) / _HOME
    return [home] if home.is_file() else []


def _read(path: Path) -> Fields:
    try:
        documents = yaml.load_documents(path.read_bytes(), str(path))
        value = next((doc.value for doc in documents if doc.value is not None), {})
    except OSError as error:
        reason = error.strerror or error
        raise KubeconfigError(
            f"{path}: the kubeconfig cannot be read: {reason}. Check the path."
        ) from error
    except DocumentError as error:
        raise KubeconfigError(f"{error} Expected a kubeconfig file.") from error
    if not isinstance(value, dict):
        raise KubeconfigError(f"{path}: not a kubeconfig; specify the file that kubectl uses.")
    return {
        "current-context": value.get("current-context") or "",
        **{section: _entries(value, section, path) for section in _SECTIONS},
    }


def _entries(value: Fields, section: str, path: Path) -> dict[str, Fields]:
    """Return a section's entries by name, with absolute paths."""
    entries: dict[str, Fields] = {}
    listed = value.get(section) or []
    for entry in listed if isinstance(listed, list) else []:
        body = entry.get(_SECTIONS[section]) if isinstance(entry, dict) else None
        if not isinstance(body, dict | None) or not isinstance(entry, dict):
            raise KubeconfigError(
                f"{path}: {section} has an entry that is not a mapping; correct the file."
            )
        entries.setdefault(str(entry.get("name")), _resolve_paths(dict(body or {}), path.parent))
    return entries


def _resolve_paths(body: Fields, folder: Path) -> Fields:
    for key in _PATHS:
        if body.get(key):
            body[key] = str(folder.absolute() / str(body[key]))
    command = body.get("exec")
    if isinstance(command, dict) and os.sep in str(command.get("command", "")):
        body["exec"] = {**command, "command": str(folder.absolute() / command["command"])}
    return body


def _merge(files: Sequence[Fields]) -> Fields:
    merged: Fields = {section: {} for section in _SECTIONS}
    for file in reversed(files):
        for section in _SECTIONS:
            merged[section] |= file[section]
    current = (file["current-context"] for file in files if file["current-context"])
    return {**merged, "current-context": next(current, "")}


def _select_context(merged: Fields, context: str) -> Kubeconfig:
    name = context or str(merged["current-context"])
    if not name:
        raise KubeconfigError(
            f"No current context is set; specify one with --context.{_context_hint(merged, '')}"
        )
    chosen_context = merged["contexts"].get(name)
    if chosen_context is None:
        raise KubeconfigError(f'No kubeconfig has a context "{name}".{_context_hint(merged, name)}')
    cluster_name, user_name = str(chosen_context.get("cluster")), str(chosen_context.get("user"))
    cluster = merged["clusters"].get(cluster_name)
    if cluster is None or not isinstance(cluster.get("server"), str):
        raise KubeconfigError(
            f'The context "{name}" refers to cluster "{cluster_name}", which has no server in '
            "any kubeconfig. Add it, or use another --context."
        )
    user = merged["users"].get(user_name, {})
    if any(key in user for key in ("as", "as-groups", "as-uid", "as-user-extra")):
        raise KubeconfigError(
            f'The user "{user_name}" uses impersonation (as), which is not supported. Use a '
            "context without it."
        )
    return Kubeconfig(
        context=name, server=cluster["server"], document=_document(name, cluster, user)
    )


def _document(name: str, cluster: Fields, user: Fields) -> Fields:
    return {
        "apiVersion": "v1",
        "kind": "Config",
        "current-context": name,
        "contexts": [{"name": name, "context": {"cluster": name, "user": name}}],
        "clusters": [{"name": name, "cluster": cluster}],
        "users": [{"name": name, "user": user}],
    }


def _context_hint(merged: Fields, name: str) -> str:
    names = list(merged["contexts"])
    close = closest_match(name, names) if name else None
    if close is not None:
        return f" Did you mean {close}?"
    return f" Available contexts: {', '.join(names)}." if names else " The file has no contexts."
