"""HTTP client errors, grouped by what the caller can do."""

from springtide.base.errors import SpringtideError


class HttpError(SpringtideError):
    """An HTTP request failed."""


class HttpUnreachableError(HttpError):
    """The connection failed or broke; the message includes the underlying cause."""

    def __init__(self, url: str, reason: str, *, verb: str = "Post") -> None:
        super().__init__(f'{verb} "{url}": {reason}')


class HttpTimeoutError(HttpError):
    """No complete response arrived before the timeout."""

    def __init__(self, url: str, timeout_s: float) -> None:
        super().__init__(f'Post "{url}": no response within {timeout_s:g} s')


class HttpStatusError(HttpError):
    """The server returned an unexpected status."""

    def __init__(
        self, url: str, status: int, *, verb: str = "Post", location: str = "", body: bytes = b""
    ) -> None:
        remedy = f'; redirects are not followed, so use the URL "{location}"' if location else ""
        super().__init__(f'{verb} "{url}": code {status}{remedy}')
        self.status = status
        self.body = body


class ResponseTooLargeError(HttpError):
    """The response exceeds the size limit."""

    def __init__(self, url: str, limit_mib: int, *, verb: str = "Post") -> None:
        super().__init__(f'{verb} "{url}": the response is larger than {limit_mib} MiB')


class MalformedHttpResponseError(HttpError):
    """The response body is not in the expected format."""

    def __init__(self, url: str, reason: str, *, verb: str = "Get") -> None:
        super().__init__(f'{verb} "{url}": {reason}')


class HttpConfigError(HttpError):
    """A TLS, token or proxy setting is unusable; `field` names it, if it is configured."""

    def __init__(self, field: str, reason: str) -> None:
        super().__init__(f"{field}: {reason}" if field else reason)
        self.field = field
        self.reason = reason
