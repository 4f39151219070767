"""Gang policies: nodes for the ranks of a job, and chips within a node. See `registry`."""
