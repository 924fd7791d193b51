"""The `minikafka` command-line tool.

The `main` module selects a subcommand from the `commands` package. Code that several subcommands
share is in the `connecting`, `terminal` and `notation` packages.
"""

SERVER_COMMANDS = ("console", "registry", "up")
"""The subcommands of this package that serve clients until they are stopped."""
