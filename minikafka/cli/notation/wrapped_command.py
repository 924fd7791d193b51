"""Separates the options of `minikafka up` and `minikafka drill` from the command that they run."""

from argparse import ArgumentParser
from typing import Any, NoReturn


class WrapperParser(ArgumentParser):
    """Takes the words after the first `--`, and no others, for the option `command`.

    A positional argument would also accept, and so execute, the value of a forgotten option.
    """

    _advice = ""

    def error(self, message: str) -> NoReturn:
        super().error(message + self._advice)

    def parse_known_args(self, args: Any = None, namespace: Any = None) -> Any:
        end = args.index("--") if "--" in args else len(args)
        options, unknown = super().parse_known_args(args[:end], namespace)
        options.command = args[end + 1 :]
        if end < len(args) and not any(options.command[:1]):
            self.error("-- must be followed by a command")
        # In `up npm test -- --watch`, the `--` belongs to the command.
        lacks_program = not options.command or options.command[0].startswith("-")
        if unknown and not unknown[0].startswith("-") and lacks_program:
            self._advice = "; to run a command, put -- before it"
        return options, unknown
