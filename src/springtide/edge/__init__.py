"""I/O without scheduling logic: files, clusters and sockets.

Each package defines its exceptions in `errors`, grouped by what the caller can do.
"""
