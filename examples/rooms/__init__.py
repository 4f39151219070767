"""A chat service that keeps rooms in memory and migrates them during scaling and failures.

- `room`, `book`: a member's state and journal entries, without I/O.
- `messages`, `handler`, `migration`: the protocol, its handler and room migration.
- `member`: connects them to the controller of `springtide.replicas`.
- `scaler`, `users`, `checker`: an autoscaler, a load generator and a consistency checker.

Dependencies are injected, so members run as local processes here and in virtual time in the tests.
"""
