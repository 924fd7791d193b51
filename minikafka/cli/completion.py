"""Implements `minikafka completion SHELL`, which prints a tab completion script.

The script calls `minikafka` each time the user presses Tab. The candidates come from the commands'
argument parsers, so they always match the installed version.

Generated completion scripts would avoid running `minikafka` at each Tab, but each shell would need
a generator, and an upgrade would outdate the scripts.
"""

import re
import shlex
import sys
from argparse import Action, ArgumentParser
from collections.abc import Callable, Mapping, Sequence
from typing import Final

from minikafka.cli.compatibility import connection_word_count
from minikafka.cli.exits import OK, USAGE
from minikafka.server.node.command_line import HELP as BROKER_HELP

Offers = Mapping[str, str]
"""Completion candidates, each with a short description."""

# Each script passes the command line up to the cursor and reads back `word<TAB>description` lines.
# If there are none, the shell completes file names.
_SCRIPTS: Final = {
    "bash": """\
_minikafka() {
    local IFS=$'\\n'
    COMPREPLY=($("$1" completion --line "${COMP_LINE:0:COMP_POINT}" 2>/dev/null | cut -f1))
}
complete -o default -F _minikafka minikafka
""",
    "zsh": """\
#compdef minikafka
_minikafka() {
    local -a offers
    offers=(${(f)"$(${~words[1]} completion --line "${words[1,CURRENT-1]} $PREFIX" 2>/dev/null)"})
    if (( $#offers )); then
        offers=("${(@)offers/$'\\t'/:}")
        _describe minikafka offers
    else
        _files
    fi
}
if [[ $funcstack[1] == _minikafka ]]; then _minikafka "$@"; else compdef _minikafka minikafka; fi
""",
    "fish": """\
function __minikafka_offers
    set -l program (commandline -opc)[1]
    $program completion --line (commandline -cp | string collect) 2>/dev/null | string match -r '.+'
    or __fish_complete_path (commandline -ct)
end
complete -c minikafka -f -a '(__minikafka_offers)'
""",
}
_HELP: Final = """\
usage: minikafka completion bash|zsh|fish

Print a script that enables tab completion of commands, actions and options.
To load the script, add one of these lines to your shell's startup file:

  bash   eval "$(minikafka completion bash)"
  zsh    source <(minikafka completion zsh)      (after compinit)
  fish   minikafka completion fish | source
"""


def complete(
    words: Sequence[str], usage: str, parser_of: Callable[[str], ArgumentParser | None]
) -> int:
    """Run `minikafka completion` and return its exit status. Print the tab completion script for a
    shell or, with `--line TEXT`, the possible completions of that command line.

    `usage` is the top-level help text, from which the command names are taken.
    """
    match words:
        case ["--line", line]:
            *before, last = _split(line)
            for word, meaning in _offers(before, last, usage, parser_of).items():
                if word.startswith(last):
                    sys.stdout.write(f"{word}\t{meaning}\n")
        case [shell] if shell in _SCRIPTS:
            sys.stdout.write(_SCRIPTS[shell])
        case ["-h" | "--help"]:
            sys.stdout.write(_HELP)
        case _:
            sys.stderr.write(_HELP)
            return USAGE
    return OK


def _split(line: str) -> list[str]:
    """Split a command line into the words after the program name.

    The last word is the one being typed, and may be empty.
    """
    try:
        words = shlex.split(f"{line}\0")
    except ValueError:  # The cursor is inside an unclosed quote.
        words = f"{line}\0".split()
    return [word.removesuffix("\0") for word in words[1:]] or [""]


def _offers(
    before: list[str], last: str, usage: str, parser_of: Callable[[str], ArgumentParser | None]
) -> Offers:
    skipped = connection_word_count(before)
    if skipped >= len(before):
        return _listed(usage, r"[a-z][a-z-]+") if skipped == len(before) else {}
    command, *rest = before[skipped:]
    if command == "completion":
        return {} if rest else dict.fromkeys(_SCRIPTS, "")
    if command == "broker":
        return _listed(BROKER_HELP, r"--[a-z-]+") if last.startswith("-") else {}
    parser = parser_of(command)
    return {} if parser is None else _following(parser, rest, last)


def _listed(text: str, word: str) -> Offers:
    """Extract completion candidates from the indented lines of a hand-written help text."""
    return dict(re.findall(rf"^  ({word})(?:.*?  +(.*))?", text, re.MULTILINE))


def _following(parser: ArgumentParser, words: list[str], last: str) -> Offers:
    """Return the completion candidates that may follow the command-line words in `words`. A
    candidate is an option, an option's value, an action or a choice for a positional argument.
    """
    options = {name: each for each in parser._actions for name in each.option_strings}
    positionals = [each for each in parser._actions if not each.option_strings]
    while words:
        word, *words = words
        if word.startswith("-"):
            option = options.get(word)
            # This is a connection option that precedes the action.
            if option is None and connection_word_count([word]) == 2:
                words = words[1:]
            elif option is not None and option.nargs != 0:
                if not words:
                    return _choices(option)
                words = words[1:]
        elif positionals and isinstance(actions := positionals[0].choices, dict):
            return _following(actions[word], words, last) if word in actions else {}
        elif positionals and positionals[0].nargs not in ("*", "+"):
            positionals.pop(0)
    if last.startswith("-"):
        return {name: _meaning(option) for name, option in options.items()}
    return _choices(positionals[0]) if positionals else {}


def _choices(argument: Action) -> Offers:
    meanings = {each.dest: _meaning(each) for each in getattr(argument, "_choices_actions", ())}
    return {str(choice): meanings.get(choice, "") for choice in argument.choices or ()}


def _meaning(argument: Action) -> str:
    return " ".join(((argument.help or "") % vars(argument)).split())
