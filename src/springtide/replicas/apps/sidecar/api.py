"""The exports of the package. The light mode loads none of them."""

from springtide.replicas.apps.sidecar.application import ApplicationClient
from springtide.replicas.apps.sidecar.handlers import SidecarHandlers
from springtide.replicas.apps.sidecar.server import SidecarServer

__all__ = ["ApplicationClient", "SidecarHandlers", "SidecarServer"]
