"""What goes wrong when security is set up."""


class SecurityConfigError(Exception):
    """Settings ask for security that cannot be had.

    The text is one line for the operator. It names keys and files, and never a secret.
    """
