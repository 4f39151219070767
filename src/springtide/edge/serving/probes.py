"""Health probe responses; `?verbose` lists the individual checks."""

from collections.abc import Iterable

import msgspec

from springtide.edge.serving.responses import HttpResponse
from springtide.edge.serving.routes import HttpRequest
from springtide.wire.openapi import TEXT


class HealthCheck(msgspec.Struct, frozen=True, kw_only=True):
    """The result of one check. `why` is the failure reason, or empty."""

    name: str
    why: str = ""

    @property
    def is_ok(self) -> bool:
        """Return whether the check passed."""
        return not self.why


def format_checks(
    checks: Iterable[HealthCheck], name: str, *, is_verbose: bool
) -> tuple[bool, str]:
    """Return whether all checks passed, and a body in kube-apiserver's format."""
    results = tuple(checks)
    is_ok = all(c.is_ok for c in results)
    if is_ok and not is_verbose:
        return True, "ok"
    lines = [f"[+]{c.name} ok" if c.is_ok else f"[-]{c.name} failed: {c.why}" for c in results]
    end = f"{name} check {'passed' if is_ok else 'failed'}"
    return is_ok, "\n".join((*lines, end, ""))


def probe_response(checks: Iterable[HealthCheck], name: str, asked: HttpRequest) -> HttpResponse:
    is_ok, text = format_checks(checks, name, is_verbose="verbose" in asked.query)
    return HttpResponse(body=text.encode(), status=200 if is_ok else 503, content_type=TEXT)
