"""Interprets the options that turn a check on or off."""


def is_enabled(option: object) -> bool:
    """Return whether a check that is on by default stays on. Only False or 0 turns it off.

    Applications often pass None or an empty string for a setting that is not configured.
    """
    return bool(option) or not isinstance(option, int)
