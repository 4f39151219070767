"""Codecs between external formats and model records, without I/O.

`documents` decodes JSON and YAML inputs and dispatches objects by kind. `k8s` converts API objects,
`config` validates Springtide's own documents, `hami` handles HAMi's annotations, and `trace` reads
GPU traces. Invalid input becomes an `InputProblem` or a `DocumentError` with its location.
"""
