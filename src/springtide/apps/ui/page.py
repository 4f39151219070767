"""Assembles the files in `static` into one HTML document, for the server and for `--export`.

The scripts are ES modules that an import map embeds, so there is no build step.
"""

import secrets
from base64 import b64encode
from importlib.resources import files
from string import Template

import msgspec

from springtide.apps.ui.reports import Sections


def render_page(sections: Sections | None = None) -> str:
    """Return the page. Without `sections`, it requests them from the server."""
    static = {
        path.name: path.read_text("utf-8")
        for path in (files("springtide.apps.ui") / "static").iterdir()
        if not path.name.startswith(".")
    }
    modules = {
        f"ui/{name}": _module_url(name, text)
        for name, text in sorted(static.items())
        if name.endswith(".js")
    }
    modules["preact"] = _module_url("preact.mjs", static["preact.mjs"])
    return Template(static["index.html"]).substitute(
        nonce=secrets.token_urlsafe(),
        connect="'self'" if sections is None else "'none'",
        style="".join(text for name, text in sorted(static.items()) if name.endswith(".css")),
        imports=_script_json({"imports": modules}),
        data=_script_json(sections),
    )


def _module_url(name: str, text: str) -> str:
    source = f"{text}//# sourceURL=ui/{name}".encode()
    return f"data:text/javascript;base64,{b64encode(source).decode()}"


def _script_json(value: object) -> str:
    """Return JSON that cannot end its script element."""
    return msgspec.json.encode(value).decode().replace("<", "\\u003c")
