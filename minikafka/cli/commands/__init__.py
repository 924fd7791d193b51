"""The subcommands of `minikafka`, one package each.

In each package, the `arguments` module defines `parser()`. That module does not import the SDK, so
`--help` is fast. The `command` module defines `run(options)`, which returns the exit status.
The help is at the top of `arguments`, in the form that `terminal.help_pages` describes.
"""
