"""The working state that is shared while environment variables are translated into a node's
settings.
"""

from collections.abc import Mapping
from typing import Protocol

from minikafka.server.settings.declare import SettingError
from minikafka.server.settings.environment import ADVERTISED_VARIABLE, IN_IMAGE, is_image_variable
from minikafka.server.settings.keys.listeners import LISTENERS, Listener, parse_protocol_map
from minikafka.server.settings.kinds import parse_list
from minikafka.text.properties import join_continued_lines


class Files(Protocol):
    """Read access to the files that environment variables name, or that are mounted into the
    container.
    """

    def exists(self, path: str) -> bool:
        """Return whether there is a file or directory at `path`."""

    def read(self, path: str, *, is_properties: bool = False) -> str:
        """Return the text of a file. Raises `OSError` or `TextFileError`."""

    def is_writable(self, directory: str) -> bool:
        """Return whether the node could store its data in `directory`, which need not exist."""

    def real_path(self, path: str) -> str:
        """Return the absolute form of `path`, without symbolic links."""

    def mount_table(self) -> str:
        """Return the text of /proc/self/mountinfo, or an empty string if there is no such file."""


class VariableError(SettingError):
    """Raised when an environment variable is invalid or cannot have its intended effect."""

    def __init__(self, variable: str, text: str) -> None:
        super().__init__(variable, None, text, f"{variable}: {text}")


class Draft:
    """A node's settings while they are being derived from its environment variables.

    Attributes:
        variables: The environment variables that a Kafka container image would read.
        unused: The variables that have had no effect so far.
        given: The settings from the variables, the properties file and `--override` options.
        values: The settings in `given`, plus the defaults and the settings derived so far.
        missing_files: For each setting whose file does not exist, a text that names the variable
            and the path.
        warnings: Messages that the node logs at startup.
        refusals: Messages with which the node exits, unless it emulates Kafka.
    """

    def __init__(self, environ: Mapping[str, str], files: Files) -> None:
        self.files = files
        self.in_image = bool(environ.get(IN_IMAGE))
        self.in_pod = bool(environ.get("KUBERNETES_SERVICE_HOST"))
        self.variables = {
            name: join_continued_lines(text)
            for name, text in environ.items()
            if is_image_variable(name)
        }
        if advertised := self.variables.get(ADVERTISED_VARIABLE, "").removesuffix(","):
            # Testcontainers for .NET ends the list with a comma, which older images accepted.
            self.variables[ADVERTISED_VARIABLE] = advertised
        self.unused = set(self.variables)
        self.given: dict[str, str] = {}
        self.values: dict[str, str] = {}
        self.missing_files: dict[str, str] = {}
        self.warnings: list[str] = []
        self.refusals: list[str] = []

    def take(self, *names: str) -> str:
        """Return the value of the first non-empty environment variable in `names`, and mark that
        variable as used. Return an empty string if all are unset or empty.
        """
        for name in names:
            if text := self.variables.get(name):
                self.unused.discard(name)
                return text
        return ""

    def derive(self, key: str, value: str, *names: str) -> bool:
        """Set the setting `key` to `value` unless it is already set, and return whether it now has
        that value. If so, mark the environment variables in `names` as used.

        They count as used even if the setting already had the same value, because Confluent's start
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
        """Return the elements of the comma-separated setting `key`, or an empty tuple if it is
        unset.
        """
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
        """The entries of `controller.quorum.voters`, or of `controller.quorum.bootstrap.servers` if
        no voters are configured.
        """
        voters = self.words("controller.quorum.voters")
        return voters or self.words("controller.quorum.bootstrap.servers")
