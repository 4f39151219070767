"""`springtide why`: explains why pods are pending and what would help.

`run` builds the versioned `report` in three steps: `selection` finds the jobs and pods, `causes`
decides when they start, and `wording` says so. `success` decides the exit code.
The extender runs the same code in a `worker` subprocess.
"""
