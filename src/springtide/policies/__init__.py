"""Policies that rank the feasible options found by the engine.

`expanders` chooses among node groups, `fragmentation` minimizes device fragmentation, and
`published` holds the baselines used in benchmarks.
"""
