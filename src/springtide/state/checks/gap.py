"""What stands between a pod and a prediction for it."""

import msgspec


class Gap(msgspec.Struct, frozen=True):
    """Why a pod is not evaluated, and the kubectl resources that would close the gap, if any.

    A gap that `is_certain` is no doubt: wherever its scheduler puts the pod, it does not start. If
    it `passes`, the pod starts once others have ended. One that `only_hides_room` does not matter to
    a pod that fits without that room.
    """

    message: str
    resources: tuple[str, ...] = ()
    remedy: str = ""
    is_certain: bool = False
    passes: bool = False
    only_hides_room: bool = False
