"""Interprets the boolean client options that enable a safety check, such as `check_crcs`."""


def is_enabled(option: object) -> bool:
    """Return whether the value of an option such as `check_crcs` leaves its check enabled.

    Only False or 0 disables the check. None and an empty string leave it enabled, because
    applications often pass those values for a setting that is not configured.
    """
    return bool(option) or not isinstance(option, int)
