"""A client of the simulation service, for programs that wait and for those that do not.

`Client` and `AsyncClient` ask without state; `session` opens a session that ends with its block, in which
`fork` begins what is taken back unless it is committed. Answers are the records of `wire.simulation`; what
is no answer is one of the `errors`. Calls are made again where that cannot do anything twice, which holds
for all of them: changes carry an id.

    with Client(Server(url="https://springtide:9444", ca_file="ca.crt", token_file="token")) as client:
        with client.session(nodes) as session, session.fork():
            print(session.place([(pod, "node-1")]).results)
"""

from springtide.client.asynchronous import AsyncClient, AsyncSession
from springtide.client.errors import (
    AccessDeniedError,
    BadRequestError,
    DeadlineExceededError,
    OverloadedError,
    ProblemError,
    ServiceUnreachableError,
    SessionGoneError,
    SimulationClientError,
    StaleRevisionError,
)
from springtide.client.server import Server
from springtide.client.session_state import copies_of
from springtide.client.synchronous import Client, Session

__all__ = [
    "AccessDeniedError",
    "AsyncClient",
    "AsyncSession",
    "BadRequestError",
    "Client",
    "DeadlineExceededError",
    "OverloadedError",
    "ProblemError",
    "Server",
    "ServiceUnreachableError",
    "Session",
    "SessionGoneError",
    "SimulationClientError",
    "StaleRevisionError",
    "copies_of",
]
# Deprecated names, resolved by `_compat`, which `import *` must still provide.
__all__ += [
    "Denied",
    "Invalid",
    "Overloaded",
    "ProblemFault",
    "RevisionMoved",
    "SessionGone",
    "SimulationFault",
    "TimedOut",
    "Unreachable",
]
