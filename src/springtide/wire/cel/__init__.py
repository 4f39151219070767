"""Evaluation of DRA device selectors written in CEL.

This package adds the `device` variable, the Kubernetes extensions and cost limits to Google's CEL
library, which is imported on first use.

An expression is first type-checked against `declarations`, as the API server does. `rewriter` then
adapts the tree for evaluation: the library cannot accept custom Python types, so quantities and
versions are encoded as tagged bytes (`values`).
"""

from springtide.wire.cel.selectors import CelEvaluator

__all__ = ["CelEvaluator"]
