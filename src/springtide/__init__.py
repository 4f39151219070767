"""Springtide: why GPU jobs on Kubernetes wait, and which GPUs are wasted.

Decisions are pure functions over immutable records; files, clocks and sockets are injected. The
import contracts in `pyproject.toml` enforce the layers.
"""

import sys

from springtide._compat import AliasFinder

__all__ = ["__version__"]

__version__ = "0.4.0"

sys.meta_path.insert(0, AliasFinder)
