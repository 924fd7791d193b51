"""From `-b`, `-X` and `-F` to a connected client, and from its errors to an exit code."""
