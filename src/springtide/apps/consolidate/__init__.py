"""The `consolidate` report: which nodes a cluster can do without."""
