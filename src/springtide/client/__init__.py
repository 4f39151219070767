"""Synchronous and asynchronous clients for the simulation service.

`filter` and `estimate` are stateless. `session` opens a session for a `with` block, in which `fork`
starts changes that are rolled back unless committed. Responses are `wire.simulation` records;
failures raise `SimulationFault`. Retries are always safe, because mutations carry an
operation ID.

    server = Server(url="https://springtide:9444", ca_file="ca.crt", token_file="token")
    with Client(server) as client, client.session(nodes) as session, session.fork():
        print(session.place([(pod, "node-1")]).results)
"""

from springtide.client.asynchronous import AsyncClient, AsyncSession
from springtide.client.errors import (
    AccessDeniedError,
    BadRequestError,
    DeadlineExceededError,
    OverloadedError,
    ProblemFault,
    ServiceUnreachableError,
    SessionGoneError,
    SimulationFault,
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
    "ProblemFault",
    "Server",
    "ServiceUnreachableError",
    "Session",
    "SessionGoneError",
    "SimulationFault",
    "StaleRevisionError",
    "copies_of",
]
