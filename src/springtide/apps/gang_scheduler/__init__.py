"""The gang scheduler in a cluster: on its own, or as an HTTP extender of Volcano."""
