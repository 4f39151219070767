"""Finds and merges kubeconfig files as kubectl does.

The sources are `--kubeconfig`, else the existing files in `$KUBECONFIG`, else `~/.kube/config`. The
first definition of a name or of the current context wins. Relative paths are resolved against their
file.
"""

import os
import re
from collections.abc import Mapping, Sequence
from functools import cache
from pathlib import Path
from typing import Any, Final

import msgspec

from springtide.base.suggestions import closest_match
from springtide.edge.cluster.errors import KubeconfigError
from springtide.edge.kubeconfig_paths import default_kubeconfigs
from springtide.wire import yaml
from springtide.wire.errors import DocumentError

_SECTIONS: Final = {"clusters": "cluster", "users": "user", "contexts": "context"}
_PATHS: Final = ("certificate-authority", "client-certificate", "client-key", "tokenFile")

Fields = dict[str, Any]


class Kubeconfig(msgspec.Struct, frozen=True, kw_only=True):
    """The selected context. `document` is a kubeconfig with only that context.

    `user_file` is the file that defines its user, and `namespace` is the context's default.
    """

    context: str
    server: str
    document: Fields
    user_file: str = ""
    namespace: str = ""

    @property
    def cluster(self) -> Fields:
        return dict(self.document["clusters"][0]["cluster"])

    @property
    def user(self) -> Fields:
        return dict(self.document["users"][0]["user"])


def single_context(name: str, cluster: Fields, user: Fields, *, user_file: str = "") -> Kubeconfig:
    document = {
        "apiVersion": "v1",
        "kind": "Config",
        "current-context": name,
        "contexts": [{"name": name, "context": {"cluster": name, "user": name}}],
        "clusters": [{"name": name, "cluster": cluster}],
        "users": [{"name": name, "user": user}],
    }
    return Kubeconfig(
        context=name, server=cluster["server"], document=document, user_file=user_file
    )


def load_kubeconfig(path: str, context: str, *, environ: Mapping[str, str]) -> Kubeconfig | None:
    """Return the selected context, or None without a kubeconfig. Raises `KubeconfigError`."""
    files = _read_all(path, environ)
    if not files:
        return None
    merged = _merge(files)
    return _select_context(merged, context)


def context_names(path: str, environ: Mapping[str, str]) -> list[str]:
    """Return the names of all contexts. Raises `KubeconfigError`."""
    return list(_merge(_read_all(path, environ))["contexts"])


def replace_values(path: Path, changes: Mapping[tuple[str, str], str]) -> None:
    """Give each field and old value its new value, under kubectl's lock. Raises `OSError`.

    The rest of the text stays as it is, with its comments.
    """
    if not path.is_file():
        raise OSError("it is not a regular file")
    lock = Path(f"{path}.lock")
    lock.touch(mode=0o600, exist_ok=False)
    try:
        text = original = path.read_bytes()
        for (field, old), new in changes.items():
            pattern = rf"""\b{field}["']?\s*:\s*((["']?){re.escape(old)}\2)(?![^\s,}}])"""
            matches = list(re.finditer(pattern.encode(), text))
            if not matches:
                raise OSError(f"its {field} has changed")
            for match in reversed(matches):
                text = text[: match.start(1)] + msgspec.json.encode(new) + text[match.end(1) :]
        # In place, as kubectl does, which keeps the file's owner, mode and links.
        with path.open("r+b") as file:
            # Grow it first, so that a full disk fails before anything is overwritten.
            file.seek(len(original))
            file.write(b"\n" * (len(text) - len(original)))
            file.flush()
            file.seek(0)
            file.write(text)
            file.truncate()
    finally:
        lock.unlink()


@cache
def _drain(pipe: Path, _inode: int) -> bytes:
    """Keep a pipe's content, because the kubeconfig is loaded again to renew credentials."""
    return pipe.read_bytes()


def _read_all(path: str, environ: Mapping[str, str]) -> list[Fields]:
    return [_read(Path(path))] if path else [_read(p) for p in default_kubeconfigs(environ)]


def _read(path: Path) -> Fields:
    try:
        data = _drain(path, path.stat().st_ino) if path.is_fifo() else path.read_bytes()
        documents = yaml.load_documents(data, str(path), repeated=[])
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
    sections = {section: _entries(value, section, path) for section in _SECTIONS}
    return {
        "current-context": value.get("current-context") or "",
        "user-files": dict.fromkeys(sections["users"], str(path)),
        **sections,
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
        entries.setdefault(_name(entry, "name"), _resolve_paths(dict(body or {}), path.parent))
    return entries


def _name(fields: Fields, key: str) -> str:
    """Return a name. As in kubectl, a missing one is empty, which is a name like any other."""
    return "" if fields.get(key) is None else str(fields[key])


def _resolve_paths(body: Fields, folder: Path) -> Fields:
    for key in _PATHS:
        if body.get(key):
            body[key] = _resolve(str(body[key]), folder)
    command = body.get("exec")
    if isinstance(command, dict) and os.sep in str(command.get("command", "")):
        body["exec"] = {**command, "command": _resolve(str(command["command"]), folder)}
    return body


def _resolve(path: str, folder: Path) -> str:
    """As in kubectl, `..` in a relative path leaves the folder as it is named, even if it is a link."""
    return path if Path(path).is_absolute() else os.path.normpath(folder.absolute() / path)


def _merge(files: Sequence[Fields]) -> Fields:
    merged: Fields = {section: {} for section in (*_SECTIONS, "user-files")}
    for file in reversed(files):
        for section in merged:
            merged[section] |= file[section]
    current = (file["current-context"] for file in files if file["current-context"])
    return {**merged, "current-context": next(current, "")}


def _select_context(merged: Fields, context: str) -> Kubeconfig:
    name = context or str(merged["current-context"])
    if not name and name not in merged["contexts"]:
        raise KubeconfigError(
            f"No current context is set; specify one with --context.{_context_hint(merged, '')}"
        )
    chosen_context = merged["contexts"].get(name)
    if chosen_context is None:
        raise KubeconfigError(f'No kubeconfig has a context "{name}".{_context_hint(merged, name)}')
    cluster_name, user_name = _name(chosen_context, "cluster"), _name(chosen_context, "user")
    cluster = merged["clusters"].get(cluster_name)
    if cluster is None or not isinstance(cluster.get("server"), str):
        raise KubeconfigError(
            f'The context "{name}" refers to cluster "{cluster_name}", which has no server in '
            "any kubeconfig. Add it, or use another --context."
        )
    user = merged["users"].get(user_name, {})
    user_file = merged["user-files"].get(user_name, "")
    selected = single_context(name, cluster, user, user_file=user_file)
    return msgspec.structs.replace(selected, namespace=_name(chosen_context, "namespace"))


def _context_hint(merged: Fields, name: str) -> str:
    names = list(merged["contexts"])
    close = closest_match(name, names) if name else None
    if close is not None:
        return f" Did you mean {close}?"
    return f" Available contexts: {', '.join(names)}." if names else " The file has no contexts."
