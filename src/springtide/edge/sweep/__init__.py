"""Maps a function over jobs in this process, in subprocesses or on a Dask cluster.

Results arrive in completion order. Closing the iterator cancels the work and leaves no process
behind.
"""

from springtide.edge.sweep.errors import (
    DaskConfigError,
    DaskUnreachableError,
    MissingPackageError,
    WorkerDiedError,
)
from springtide.edge.sweep.local import InProcessSweep, ProcessSweep
from springtide.edge.sweep.port import Sweep
from springtide.edge.sweep.remote import DaskSweep

__all__ = [
    "DaskConfigError",
    "DaskSweep",
    "DaskUnreachableError",
    "InProcessSweep",
    "MissingPackageError",
    "ProcessSweep",
    "Sweep",
    "WorkerDiedError",
]
