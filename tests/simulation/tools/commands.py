"""Runs the handlers of the administrative commands against simulated brokers."""

import shlex
from importlib import import_module

from minikafka.cli.compatibility import normalize_arguments


async def run_action(survey, line):
    """Run a command line that starts after `minikafka`. Its failures are raised or in `survey`."""
    name, *words = shlex.split(line)
    arguments, command = (
        import_module(f"minikafka.cli.commands.{name}.{module}")
        for module in ("arguments", "command")
    )
    options = arguments.parser().parse_args(normalize_arguments(name, words))
    await command._ACTIONS[options.action](survey.admin if name == "acls" else survey, options)
