"""The sidecar of `springtide replicas run`, for applications that cannot embed the library."""

from typing import TYPE_CHECKING

from springtide.base.lazy_exports import export_lazily

if TYPE_CHECKING:
    from springtide.replicas.apps.sidecar.api import *  # noqa: F403
else:
    export_lazily(__name__)
