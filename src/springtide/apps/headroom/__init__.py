"""`springtide headroom`: how many more pods of each shape fit in a cluster.

`query_selection` picks the pod shapes, `run` evaluates them, and `compose` builds the `report`,
grouped by `pools`.
"""

from springtide.apps.headroom.query_selection import HeadroomRequest, QueryKind
from springtide.apps.headroom.report import HeadroomReport
from springtide.apps.headroom.run import run

__all__ = ["HeadroomReport", "HeadroomRequest", "QueryKind", "run"]
