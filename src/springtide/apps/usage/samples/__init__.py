"""Reads the samples of the cards from a Prometheus, and joins them with the cluster's devices."""
