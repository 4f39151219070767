"""The command line: options, tables and exit codes, without scheduling logic.

Data goes to standard output and messages to standard error. Each `command` module imports its `run`
module lazily, so that `--help` stays fast.
"""
