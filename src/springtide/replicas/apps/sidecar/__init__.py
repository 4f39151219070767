"""The sidecar of `springtide replicas run`, for applications that cannot embed the library."""

from springtide.replicas.apps.sidecar.application import ApplicationClient
from springtide.replicas.apps.sidecar.handlers import SidecarHandlers
from springtide.replicas.apps.sidecar.server import SidecarServer

__all__ = ["ApplicationClient", "SidecarHandlers", "SidecarServer"]
