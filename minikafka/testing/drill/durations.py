"""The fixed durations that several incidents share."""

from typing import Final

MOMENT_S: Final = 0.5
"""Long enough for a service to finish a step that it has begun."""
BRIEF_S: Final = 2
"""Long enough for a service to run into a fault, but not to give up."""
UNTIL_RELEASED: Final = "1d"
