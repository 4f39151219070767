"""The result of a failed filter. Rejections are values, not exceptions."""

import msgspec


class Rejection(msgspec.Struct, frozen=True, kw_only=True, gc=False):
    """The reasons why a filter plugin or device family (`rule`) rejects a node.

    `reasons` are the strings that other programs match, such as `2/2 CardInsufficientMemory`.
    `detail` adds the numbers for users. `is_unresolvable` means that preemption cannot help.
    `is_error` marks a plugin error, on which kube-scheduler aborts the scheduling attempt.
    """

    rule: str
    reasons: tuple[str, ...]
    is_unresolvable: bool = False
    detail: str = ""
    is_error: bool = False

    @property
    def text(self) -> str:
        """Return the reasons joined as kube-scheduler joins a status message."""
        return ", ".join(self.reasons)
