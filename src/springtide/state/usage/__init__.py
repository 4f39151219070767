"""Counts the devices of a cluster and what pods hold of them, for every report and the page."""
