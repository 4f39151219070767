"""Library for scaling stateful services without losing state.

`ReplicaController` runs in the service's event loop; `ThreadedController` is for programs without
one. Members coordinate through a store, where an elected leader decides the replica count. The
application is notified of label changes and migrates its own state.

    async with start_member("replicas.yaml", stateful=rooms.any_left) as member:
        await member.run_until_stopped()
"""

import lazy_loader

from springtide.base.errors import SpringtideError as SpringtideError

# The names of `__init__.pyi` load on first use, so that the light sidecar needs no member.
__getattr__, __dir__, __all__ = lazy_loader.attach_stub(__name__, __file__)
__all__ += ["SpringtideError"]
