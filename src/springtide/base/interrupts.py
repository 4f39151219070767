"""Recognises Ctrl-C behind the errors that it causes."""


def is_interrupt(error: BaseException | None) -> bool:
    """Return whether an error is an interrupt, or was raised while one was under way.

    An interrupt can come between any two statements, so any clean-up can fail on what it left half
    done. Imports and task groups also wrap it in errors of their own.
    """
    errors, seen = [error], set()
    while errors:
        error = errors.pop()
        if isinstance(error, KeyboardInterrupt):
            return True
        if error is None or id(error) in seen:
            continue
        seen.add(id(error))
        errors += (error.__context__, error.__cause__)
        if isinstance(error, BaseExceptionGroup):
            errors += error.exceptions
    return False
