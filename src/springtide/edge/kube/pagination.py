"""Paginated lists, without decoding the items.

A list whose continue token expires is restarted. After `RESTARTS_MAX` restarts it is requested
unpaginated, as kubectl does.

Each page costs a round trip, because it has the token for the next. A command's pages therefore
grow to about `PAGE_BYTES`, once the first has shown how large the objects are.
"""

from collections.abc import AsyncGenerator
from typing import Final

import msgspec

from springtide.edge.cluster.errors import GoneError, MalformedApiResponseError, NotServedError
from springtide.edge.kube.retry import ApiBackoff, get_with_retry
from springtide.edge.kube.transport import ApiGet, Query
from springtide.wire.k8s.api_resources import ApiResource

PAGE_OBJECTS: Final = 500
PAGE_OBJECTS_MAX: Final = 5000
PAGE_BYTES: Final = 8 << 20
RESTARTS_MAX: Final = 2


class _Metadata(
    msgspec.Struct,
    frozen=True,
    rename={"continuation": "continue", "resource_version": "resourceVersion"},
):
    continuation: str = ""
    resource_version: str = ""


class ListPage(msgspec.Struct, frozen=True):
    """A list response with undecoded items."""

    kind: str
    items: msgspec.Raw = msgspec.Raw(b"[]")
    metadata: _Metadata = _Metadata()

    @property
    def version(self) -> str:
        return self.metadata.resource_version


_PAGE: Final = msgspec.json.Decoder(ListPage)


async def list_pages(get: ApiGet, resource: ApiResource, *, backoff: ApiBackoff) -> list[bytes]:
    """List a resource in its first served version. Raises `ClusterError`."""
    for version in resource.versions[:-1]:
        try:
            return await _list_with_restarts(get, resource, version, backoff)
        except NotServedError:
            continue
    return await _list_with_restarts(get, resource, resource.versions[-1], backoff)


async def _list_with_restarts(
    get: ApiGet, resource: ApiResource, version: str, backoff: ApiBackoff
) -> list[bytes]:
    for _ in range(1 + RESTARTS_MAX):
        try:
            return await _list_once(get, resource, version, backoff, page_objects=PAGE_OBJECTS)
        except GoneError:
            continue
    return await _list_once(get, resource, version, backoff, page_objects=0)


async def _list_once(
    get: ApiGet, resource: ApiResource, version: str, backoff: ApiBackoff, *, page_objects: int
) -> list[bytes]:
    listing = iter_bodies(get, resource, version, backoff=backoff, page_objects=page_objects)
    return [body async for body in listing]


async def iter_bodies(
    get: ApiGet,
    resource: ApiResource,
    version: str,
    *,
    backoff: ApiBackoff,
    page_objects: int = PAGE_OBJECTS,
) -> AsyncGenerator[bytes]:
    """Yield the pages of a resource. Raises `GoneError` instead of restarting."""
    path = resource.path(version, resource.namespace)
    selectors = {"labelSelector": resource.selector, "fieldSelector": resource.field_selector}
    fixed = [(key, value) for key, value in selectors.items() if value]
    pages = iter_pages(
        get, path, fixed, backoff=backoff, page_objects=page_objects, page_bytes=PAGE_BYTES
    )
    async for _, body in pages:
        yield body


async def iter_pages(
    get: ApiGet,
    path: str,
    query: Query,
    *,
    backoff: ApiBackoff,
    page_objects: int = PAGE_OBJECTS,
    page_bytes: int = 0,
) -> AsyncGenerator[tuple[ListPage, bytes]]:
    """Yield each page with its raw body; `page_objects=0` disables pagination.

    Later pages have more than `page_objects`, as far as they then stay within `page_bytes`.
    """
    limit, token, seen = page_objects, "", {""}
    while True:
        parameters = [*query, ("limit", str(limit))] if limit else [*query]
        if token:
            parameters.append(("continue", token))
        body = await get_with_retry(get, path, parameters, backoff=backoff)
        page = _page(body, path)
        yield page, body
        token = page.metadata.continuation
        if not token:
            return
        if token in seen:
            raise MalformedApiResponseError(
                f"The list of {path} returned a repeated continue token."
            )
        if len(seen) == 1:
            limit = max(limit, min(limit * page_bytes // len(body), PAGE_OBJECTS_MAX))
        seen.add(token)


def _page(body: bytes, path: str) -> ListPage:
    try:
        page = _PAGE.decode(body)
    except msgspec.DecodeError as error:
        raise _malformed(path, str(error)) from error
    if not page.kind.endswith("List"):
        raise _malformed(path, f"its kind is {page.kind}")
    return page


def _malformed(path: str, reason: str) -> MalformedApiResponseError:
    return MalformedApiResponseError(
        f"The response for {path} is not a Kubernetes list ({reason}). Check that the kubeconfig "
        "points to an API server."
    )
