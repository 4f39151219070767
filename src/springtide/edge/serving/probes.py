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
    def holds(self) -> bool:
        """Return whether the check passed."""
        return not self.why


def format_checks(
    checks: Iterable[HealthCheck], name: str, *, is_verbose: bool
) -> tuple[bool, str]:
    """Return whether all checks passed, and a body in kube-apiserver's format."""
    listed = tuple(checks)
    is_good = all(each.holds for each in listed)
    if is_good and not is_verbose:
        return True, "ok"
    lines = [
        f"[+]{each.name} ok" if each.holds else f"[-]{each.name} failed: {each.why}"
        for each in listed
    ]
    end = f"{name} check {'passed' if is_good else 'failed'}"
    return is_good, "\n".join((*lines, end, ""))


def probe_response(checks: Iterable[HealthCheck], name: str, asked: HttpRequest) -> HttpResponse:
    is_good, text = format_checks(checks, name, is_verbose="verbose" in asked.query)
    return HttpResponse(body=text.encode(), status=200 if is_good else 503, content_type=TEXT)
