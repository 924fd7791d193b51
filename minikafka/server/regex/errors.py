"""What is wrong with a pattern."""


class PatternError(ValueError):
    """A pattern that RE2 does not accept; the text says what and where, in RE2's words."""

    def __init__(self, reason: str, where: str = "") -> None:
        self.reason = reason
        super().__init__(f"error parsing regexp: {reason}" + (f": `{where}`" if where else ""))
