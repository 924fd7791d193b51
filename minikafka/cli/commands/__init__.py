"""One package for each command.

Its `arguments` has `parser()` and imports nothing of the SDK, so that `--help` answers at once; its
`command` has `run(options)`, which returns the exit code.
"""
