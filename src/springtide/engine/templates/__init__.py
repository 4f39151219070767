"""Template nodes: what a new node of a node group would look like."""
