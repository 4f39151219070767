"""A member beside an application that cannot embed the library: the sidecar of `springtide replicas run`.

`application` asks and tells the application over HTTP, `surface` serves operators by the table of `endpoints`
and makes `pages` of snapshots, `process` composes them.
"""

from springtide.replicas.apps.sidecar.application import ApplicationClient
from springtide.replicas.apps.sidecar.handlers import SidecarHandlers
from springtide.replicas.apps.sidecar.server import SidecarServer

__all__ = ["ApplicationClient", "SidecarHandlers", "SidecarServer"]
