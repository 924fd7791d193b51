"""The `minikafka` command-line tool.

The `main` module selects a subcommand from the `commands` package. Code that several subcommands
share is in the `connecting`, `terminal` and `notation` packages.
"""
