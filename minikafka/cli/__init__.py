"""The `minikafka` command: tools for people at a terminal.

`main` finds the command in `commands`. What several commands share is in `connecting`, `terminal`
and `notation`.
"""
