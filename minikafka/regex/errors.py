"""The exception for invalid regular expressions."""


class PatternError(ValueError):
    """Raised when a pattern is not valid RE2 syntax.

    The message uses RE2's wording and quotes the invalid part of the pattern.
    """

    def __init__(self, reason: str, where: str = "") -> None:
        self.reason = reason
        super().__init__(f"error parsing regexp: {reason}" + (f": `{where}`" if where else ""))
