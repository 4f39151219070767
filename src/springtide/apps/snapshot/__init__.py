"""`springtide snapshot`: trims and optionally anonymises cluster objects."""

from springtide.apps.snapshot.run import SnapshotOptions, SnapshotResult, run

__all__ = ["SnapshotOptions", "SnapshotResult", "run"]
