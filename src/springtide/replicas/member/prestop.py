"""The timeout and the responses of the preStop hook."""

from typing import Final

from springtide.edge.serving import HttpRequest, HttpResponse, text_response
from springtide.replicas.model.limits import DRAIN_S_MAX

PRESTOP_S: Final = 60.0
DRAINED: Final = text_response("drained", 200)
TIMED_OUT: Final = text_response("Timed out; this member is still draining.", 504)


def prestop_timeout_s(request: HttpRequest) -> float | HttpResponse:
    """Return the hook's timeout, or the rejection of an invalid one."""
    invalid = text_response(f"timeout must be from 0 to {DRAIN_S_MAX:g} seconds.", 400)
    try:
        timeout_s = float(request.query.get("timeout", [""])[0] or PRESTOP_S)
    except ValueError:
        return invalid
    return timeout_s if 0 <= timeout_s <= DRAIN_S_MAX else invalid
