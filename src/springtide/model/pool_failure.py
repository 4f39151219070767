"""A node pool whose new nodes do not start. It is stored in the status, so its fields are a format."""

import msgspec

from springtide.model.template_mismatch import Seconds


class PoolFailure(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """The first bad node joined at `since`, and the pause of `seconds` lasts `until`.

    `groups` have had a bad node, and `cause` describes the latest. Times are Unix seconds.
    """

    since: Seconds
    until: Seconds
    seconds: Seconds
    groups: tuple[str, ...]
    cause: str
