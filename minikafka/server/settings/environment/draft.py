"""The state that the steps of a translation share: the variables, and the settings so far."""

from collections.abc import Mapping
from typing import Protocol

from minikafka.server.settings.declare import SettingError
from minikafka.server.settings.environment import IN_IMAGE, is_image_variable
from minikafka.server.settings.keys.listeners import LISTENERS, Listener, parse_protocol_map
from minikafka.server.settings.kinds import parse_list


class Files(Protocol):
    """The files that variables name, or that are mounted where an image expects them."""

    def exists(self, path: str) -> bool:
        """Return whether there is a file or directory at `path`."""

    def read(self, path: str) -> str:
        """Return the text of a file. Raises `OSError` or `TextFileError`."""


class VariableError(SettingError):
    """Raised when the variables are invalid or cannot have their intended effect."""

    def __init__(self, variable: str, text: str) -> None:
        super().__init__(variable, None, text, f"{variable}: {text}")


class Draft:
    """A node's settings while they are being derived from its environment.

    Attributes:
        variables: The environment variables that an image would read.
        unused: The variables that have had no effect so far.
        given: The settings from the variables, the file and the overrides.
        values: Those settings, the defaults, and what has been derived.
        missing_files: For each key whose file does not exist, the variable and the path.
        warnings: Sentences that the node logs at startup.
    """

    def __init__(self, environ: Mapping[str, str], files: Files) -> None:
        self.files = files
        self.in_image = bool(environ.get(IN_IMAGE))
        self.variables = {name: text for name, text in environ.items() if is_image_variable(name)}
        self.unused = set(self.variables)
        self.given: dict[str, str] = {}
        self.values: dict[str, str] = {}
        self.missing_files: dict[str, str] = {}
        self.warnings: list[str] = []

    def take(self, *names: str) -> str:
        """Return the first of the variables that is not empty and mark it as used, or return ""."""
        for name in names:
            if text := self.variables.get(name):
                self.unused.discard(name)
                return text
        return ""

    def derive(self, key: str, value: str, *names: str) -> bool:
        """Set a setting from the variables `names`, and return whether it then has that value.

        The variables also count as used if a file has the same value, because Confluent's start
        script writes the derived settings into a file and then starts the node with that file.
        """
        has_effect = self.values.setdefault(key, value) == value
        if has_effect:
            self.unused.difference_update(names)
        return has_effect

    def first_file(self, *paths: str) -> str | None:
        """Return the first of the paths that exists."""
        return next(filter(self.files.exists, paths), None)

    def words(self, key: str) -> tuple[str, ...]:
        """Return the elements of a list setting, which has none if it is unset."""
        return parse_list(self.values.get(key, ""))

    def listeners(self, key: str = "listeners") -> tuple[Listener, ...]:
        """Return the listeners in the setting `key`, with their security protocols if known."""
        protocols = parse_protocol_map(self.values.get("listener.security.protocol.map", ""))
        try:
            found = LISTENERS.parse(self.values.get(key, ""))
        except ValueError as error:
            raise SettingError(key, self.values[key], str(error)) from None
        return tuple(
            each._replace(security_protocol=protocols.get(each.name, each.security_protocol))
            for each in found
        )

    @property
    def controller_names(self) -> list[str]:
        """The names of the controller listeners."""
        return [name.upper() for name in self.words("controller.listener.names")] or ["CONTROLLER"]

    @property
    def client_listeners(self) -> list[Listener]:
        """The listeners for clients and other brokers."""
        return [each for each in self.listeners() if each.name not in self.controller_names]

    @property
    def controllers(self) -> tuple[str, ...]:
        """The configured voters, or else the quorum's bootstrap servers."""
        voters = self.words("controller.quorum.voters")
        return voters or self.words("controller.quorum.bootstrap.servers")
