"""`springtide ui`: the reports of the other commands, and a device heatmap, in a browser."""
