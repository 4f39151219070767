"""Lists a bounded number of Events. They are optional, so no error ends a command."""

import asyncio
from collections.abc import Sequence
from contextlib import aclosing
from typing import Final

from springtide.edge.cluster.errors import ClusterError
from springtide.edge.kube.connection import KubeConnection
from springtide.edge.kube.pagination import iter_pages
from springtide.edge.kube.retry import ApiBackoff
from springtide.edge.kube.session import ClusterSession
from springtide.wire.k8s.api_resources import EVENTS

PAGES_MAX: Final = 2
TIMEOUT_S: Final = 5.0
"""No cache serves Events, so a list of them can be slow."""


def list_events(
    session: ClusterSession, queries: Sequence[tuple[str, str]], backoff: ApiBackoff
) -> tuple[list[bytes], list[Exception]]:
    """Return the pages for these namespaces and field selectors, and the errors that ended any."""
    pages: list[bytes] = []
    errors: list[Exception] = []

    async def read(connection: KubeConnection, namespace: str, selector: str) -> None:
        path, query = EVENTS.path("v1", namespace), [("fieldSelector", selector)]
        listing = iter_pages(connection.get, path, query, backoff=backoff)
        try:
            async with asyncio.timeout(TIMEOUT_S), aclosing(listing):
                for _ in range(PAGES_MAX):
                    if (page := await anext(listing, None)) is None:
                        break
                    pages.append(page[1])
        except (ClusterError, TimeoutError) as error:
            errors.append(error)

    session.run(lambda connection: asyncio.gather(*(read(connection, *item) for item in queries)))
    return pages, errors
