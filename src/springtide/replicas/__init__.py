"""Library for scaling stateful services without losing state.

`ReplicaController` runs in the service's event loop; `ThreadedController` is for programs without
one. Members coordinate through a store, where an elected leader decides the replica count. The
application is notified of label changes and migrates its own state.

    async with start_member("replicas.yaml", stateful=rooms.any_left) as member:
        await member.run_until_stopped()
"""

from importlib import import_module
from typing import TYPE_CHECKING

from springtide._compat import deprecated_attribute, is_import_probe

if TYPE_CHECKING:
    from springtide.replicas.api import *  # noqa: F403
else:

    def __getattr__(name: str) -> object:
        # Lazy, so that importing a subpackage does not load the controller.
        if name == "__all__" or not is_import_probe(__name__, name):
            exported = vars(import_module(f"{__name__}.api"))
            if name in exported:
                return exported[name]
        return deprecated_attribute(__name__, name, stacklevel=3)

    def __dir__() -> list[str]:
        return __getattr__("__all__")
