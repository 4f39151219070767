"""Explains why a pod is pending, and finds the smallest change that makes it fit.

Rejections are reported per node and per device. Each suggestion is verified by running all filters.
"""
