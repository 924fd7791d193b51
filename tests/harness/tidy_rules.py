"""The style rules that ruff cannot check, as functions from a parsed module to its offences.

A rule looks at one `Module`, and yields a line number and a sentence for each offence. The tables
in `test_tidy.py` say which rules apply to which folder, and list the exceptions with their reasons.
Ruff's rules are in `pyproject.toml`. Ruff has a single list of banned names, from which `runtime`
is exempt, so a name that is banned in other places is checked here.
"""

import ast
import re
from collections.abc import Callable, Iterator, Mapping
from functools import cached_property
from pathlib import PurePosixPath
from typing import NamedTuple

from minikafka.protocol.errors import ErrorCode

FILE_LINES_MAX = 600  # Without docstrings.
FUNCTION_LINES_MAX = 70  # Without its docstring.
CLASS_METHODS_MAX = 25

Function = ast.FunctionDef | ast.AsyncFunctionDef
SHAPELESS_NAMES = {"utils", "util", "helpers", "helper", "common", "misc", "base"}


class Offence(NamedTuple):
    line: int
    text: str


Rule = Callable[["Module"], Iterator[Offence]]


class Outline(NamedTuple):
    """What other files see of one: the names it imports, with their lines, and its classes."""

    imported: dict[str, str]
    imports: dict[str, int]
    classes: dict[str, tuple[set[str], list[str]]]  # methods of its own, dotted names of its bases


class Project:
    """All source files by their paths. Their outlines are kept, but their trees are not."""

    def __init__(self, sources: Mapping[str, str]) -> None:
        self._sources = sources
        self._paths = {_dotted(path): path for path in sources}
        self.outlines: dict[str, Outline] = {}
        self._imported: dict[str, set[str]] = {}
        self._reached: dict[str, set[str]] = {}

    def module(self, path: str) -> Module:
        """Parse the file at `path`."""
        return Module(self, path, self._sources[path])

    def outline(self, path: str) -> Outline:
        """Return what other files see of the file at `path`."""
        if path not in self.outlines:
            self.outlines[path] = self.module(path).outline
        return self.outlines[path]

    def is_pausable(self, name: str) -> bool:
        """Return whether all of the server's functions of this name return `Steps`."""
        return name in self._pausable_names

    @cached_property
    def _pausable_names(self) -> set[str]:
        pausable: set[str] = set()
        others = {*dir(dict), *dir(str)}
        for path, source in self._sources.items():
            if path.startswith(("minikafka/server/", "minikafka/runtime/")):
                for name, result in re.findall(r"(?s)\bdef (\w+)\(.*?\) -> \W?(\w+)", source):
                    (pausable if result == "Steps" else others).add(name)
        return pausable - others

    def path_of(self, name: str) -> str | None:
        """The file that is, or has in it, what this dotted name names; None if it is not ours."""
        while name and name not in self._paths:
            name = name.rpartition(".")[0]
        return self._paths.get(name)

    def methods(self, name: str) -> set[str]:
        """The methods of the class of this dotted name, inherited ones too; none if not ours."""
        path, class_name = self.path_of(name), name.rpartition(".")[2]
        if path is None:
            return set()
        outline = self.outline(path)
        if class_name in outline.classes:
            own, bases = outline.classes[class_name]
            return own.union(*(self.methods(base) for base in bases if base != name))
        origin = outline.imported.get(class_name, name)
        return self.methods(origin) if origin != name else set()

    def imported_by(self, path: str) -> set[str]:
        """Return the other files of ours that the file at `path` imports."""
        if path not in self._imported:
            files = map(self.path_of, self.outline(path).imports)
            self._imported[path] = {each for each in files if each and each != path}
        return self._imported[path]

    def reached_from(self, path: str) -> set[str]:
        """Return the files that the file at `path` imports, directly or not."""
        if path not in self._reached:
            reached: set[str] = set()
            pending = [path]
            while pending:
                new = self.imported_by(pending.pop()) - reached
                reached |= new
                pending += new
            self._reached[path] = reached
        return self._reached[path]

    def cycles_of(self, path: str) -> set[str]:
        """Return the files that the file at `path` imports, and that lead back to it."""
        return {other for other in self.imported_by(path) if path in self.reached_from(other)}


def _dotted(path: str) -> str:
    """`minikafka.server.api.partitions.fetch` for its path: the name by which others import it."""
    parts = PurePosixPath(path).with_suffix("").parts
    return ".".join(parts[parts[0] in {"clients", "tests"} :]).removesuffix(".__init__")


class Module:
    """One parsed source file. A rule learns about other files only through `ask`."""

    def __init__(self, project: Project, path: str, source: str) -> None:
        self._project = project
        self.path = path
        self.source = source
        self.tree = ast.parse(source)
        self.answers: dict[tuple[str, str], object] = {}
        """The result of each call of `ask`, by the method's name and its argument."""

    def ask[T](self, question: Callable[[Project, str], T], argument: str) -> T:
        """Call a method of the project, and record its answer for the cache of offences."""
        answer = self.answers[question.__name__, argument] = question(self._project, argument)
        return answer

    @cached_property
    def nodes(self) -> list[ast.AST]:
        return list(ast.walk(self.tree))

    @cached_property
    def imported(self) -> dict[str, str]:
        """Local name to the dotted name it was imported from, wherever in the file that is."""
        names: dict[str, str] = {}
        for node in self.nodes:
            if isinstance(node, ast.Import):
                for each in node.names:
                    top = each.name.partition(".")[0]
                    names[each.asname or top] = each.name if each.asname else top
            elif isinstance(node, ast.ImportFrom) and node.module:
                for each in node.names:
                    names[each.asname or each.name] = f"{node.module}.{each.name}"
        return names

    @cached_property
    def docstrings(self) -> list[tuple[int, str]]:
        """The line and text of every docstring, including those of attributes."""
        return [
            (node.lineno, node.value.value)
            for node in self.nodes
            if isinstance(node, ast.Expr)
            and isinstance(node.value, ast.Constant)
            and isinstance(node.value.value, str)
        ]

    @cached_property
    def outline(self) -> Outline:
        """What others see of this file."""
        imports: dict[str, int] = {}
        classes: dict[str, tuple[set[str], list[str]]] = {}
        for node in self.nodes:
            if isinstance(node, ast.Import):
                imports.update((each.name, node.lineno) for each in node.names)
            elif isinstance(node, ast.ImportFrom) and node.module:
                imports.update((f"{node.module}.{each.name}", node.lineno) for each in node.names)
            elif isinstance(node, ast.Call) and self.dotted(node.func) == "importlib.import_module":
                if isinstance(name := node.args[0], ast.Constant):
                    imports[str(name.value)] = node.lineno
            elif isinstance(node, ast.ClassDef):
                methods = {child.name for child in node.body if isinstance(child, Function)}
                classes[node.name] = methods, [self._base(base) for base in node.bases]
        return Outline(self.imported, imports, classes)

    def _base(self, node: ast.AST) -> str:
        plain = node.value if isinstance(node, ast.Subscript) else node  # C[int] is a C
        return self.dotted(plain) or f"{_dotted(self.path)}.{ast.unparse(plain)}"

    def dotted(self, node: ast.AST) -> str | None:
        """`time.monotonic` for a reference to it under whatever name it was imported."""
        if isinstance(node, ast.Name):
            return self.imported.get(node.id)
        if isinstance(node, ast.Attribute):
            owner = self.dotted(node.value)
            return f"{owner}.{node.attr}" if owner else None
        return None


def sizes(module: Module) -> Iterator[Offence]:
    """Files, functions and classes that nobody can hold in their head."""
    lines = module.source.count("\n") - sum(text.count("\n") + 1 for _, text in module.docstrings)
    if lines > FILE_LINES_MAX:
        yield Offence(1, f"{lines} lines in a file, at most {FILE_LINES_MAX}")
    for node in module.nodes:
        if isinstance(node, Function):
            lines = _lines_of(node)
            if lines > FUNCTION_LINES_MAX:
                yield Offence(node.lineno, f"{node.name} has {lines} lines, {FUNCTION_LINES_MAX=}")
        elif isinstance(node, ast.ClassDef):
            # Counting private methods would reward splitting a class whose state stays shared.
            methods = module.ask(Project.methods, f"{_dotted(module.path)}.{node.name}")
            public = sum(not name.startswith("_") for name in methods)
            if public > CLASS_METHODS_MAX:
                what = f"{node.name} has {public} public methods, {CLASS_METHODS_MAX=}"
                yield Offence(node.lineno, what)


def _lines_of(function: Function) -> int:
    assert function.end_lineno is not None
    lines = function.end_lineno - function.lineno + 1
    first = function.body[0]
    if ast.get_docstring(function) is not None:
        assert first.end_lineno is not None
        lines -= first.end_lineno - first.lineno + 1
    return lines


_NUMBER = r"\d{1,3}(?![\w%-]|[.,]\d| (?:ms|s|bytes|[KMG]iB)\b)"
_ERROR_NUMBER = re.compile(
    # A number after a word such as "raises" or "error".
    rf"(?:Error`?|\b[Ee]rrors?(?: codes?)?|\b[Rr]aises?|\b(?:fails?|refused|rejected) with)"
    rf":? \(?(?P<bare>{_NUMBER})"
    # A name with its number behind or in front of it.
    rf"|(?P<before>[A-Z_]{{5,}})`?,? \(?{_NUMBER}|(?<![\w.-])\d{{1,3}} \(?`?(?P<after>[A-Z_]{{5,}})"
)


def error_numbers(module: Module) -> Iterator[Offence]:
    """Docstrings name Kafka's errors, because few readers know their numbers."""
    for line, text in module.docstrings:
        for found in _ERROR_NUMBER.finditer(" ".join(text.split())):
            if found["bare"] or (found["before"] or found["after"]) in ErrorCode.__members__:
                yield Offence(line, f"{found[0]!r}: name the error, without its number")


def names(module: Module) -> Iterator[Offence]:
    """A module called utils takes in whatever nobody found a place for."""
    for part in PurePosixPath(module.path).with_suffix("").parts:
        words = part.strip("_").split("_")
        if words[-1] in SHAPELESS_NAMES:
            yield Offence(1, f"a file or folder named {part} says nothing about what is in it")


def supervised(module: Module) -> Iterator[Offence]:
    """Only the runtime starts tasks and threads through the event loop's methods.

    Ruff bans the functions that do the same, but it cannot ban a method.
    """
    for node in module.nodes:
        if (
            isinstance(node, ast.Attribute)
            and node.attr in ("create_task", "run_in_executor")
            and module.dotted(node) is None
        ):
            yield Offence(node.lineno, f".{node.attr}: tasks and threads live in the runtime")


def waiting(module: Module) -> Iterator[Offence]:
    """`asyncio.timeout` instead of `wait_for`; no polling by sleep(0); no work in finalizers."""
    for node in module.nodes:
        if module.dotted(node) == "asyncio.wait_for":
            yield Offence(_line(node), "asyncio.wait_for: use asyncio.timeout")
        elif isinstance(node, ast.Call) and module.dotted(node.func) == "asyncio.sleep":
            if [ast.unparse(argument) for argument in node.args] in (["0"], ["0.0"]):
                yield Offence(node.lineno, "asyncio.sleep(0) polls: wait for a future or an event")
        elif isinstance(node, Function) and node.name == "__del__":
            yield Offence(node.lineno, "__del__ runs when it pleases: close explicitly")


def pausing(module: Module) -> Iterator[Offence]:
    """The server leaves it to `runtime` to advance a `Steps` generator."""
    if not module.path.startswith("minikafka/server/"):
        return
    variables = {"steps"}

    def is_steps(node: ast.expr) -> bool:
        if isinstance(node, ast.Call):
            name = getattr(node.func, "attr", None) or getattr(node.func, "id", None)
            return name is not None and module.ask(Project.is_pausable, name)
        return isinstance(node, ast.Name | ast.Attribute) and ast.unparse(node) in variables

    for node in module.nodes:
        match node:
            case ast.arg(name, ast.Subscript(ast.Name("Steps"))):
                variables.add(name)
            case _:
                pass
    for node in module.nodes:
        if isinstance(node, ast.Assign) and is_steps(node.value):
            variables.update(map(ast.unparse, node.targets))
    for node in module.nodes:
        match node:
            case ast.Name("StopIteration"):
                yield Offence(node.lineno, "StopIteration is handled by hand: use runtime.jobs")
            case (
                ast.For(iter=work)
                | ast.comprehension(iter=work)
                | ast.Call(ast.Name("next" | "list" | "chain"), [work, *_])
                | ast.Call(ast.Attribute(work, "send" | "throw"))
            ) if is_steps(work):
                yield Offence(work.lineno, "steps are advanced by hand: use runtime.jobs")


def releasing(module: Module) -> Iterator[Offence]:
    """A node's generator cleans up after a `yield` only if something is certain to close it.

    `runtime` closes `Steps`, and a `with` statement ends a context manager. Any other generator
    that is abandoned would clean up only when the garbage collector finds it.
    """
    if not module.path.startswith(
        ("minikafka/server/", "minikafka/runtime/", "minikafka/channel/")
    ):
        return
    for function in (node for node in module.nodes if isinstance(node, Function)):
        header = [*function.decorator_list, *filter(None, [function.returns])]
        if any(re.search(r"contextmanager|\bSteps\b", ast.unparse(each)) for each in header):
            continue
        for block in _own_nodes(function):
            if _cleans_up(block) and any(
                isinstance(node, ast.Yield | ast.YieldFrom) for node in _own_nodes(block)
            ):
                yield Offence(function.lineno, f"{function.name} yields before it has cleaned up")


def _own_nodes(node: ast.AST) -> Iterator[ast.AST]:
    """Yield the descendants of a node, except for those in nested functions."""
    for child in ast.iter_child_nodes(node):
        if not isinstance(child, Function):
            yield child
            yield from _own_nodes(child)


def _cleans_up(node: ast.AST) -> bool:
    if isinstance(node, ast.With | ast.AsyncWith):
        return not all(ast.unparse(item).startswith("suppress(") for item in node.items)
    return isinstance(node, ast.Try) and bool(node.finalbody)


def suppressing(module: Module) -> Iterator[Offence]:
    """Find what ruff's rule against a blind `except` misses: `suppress(Exception)`, and a handler
    that only logs the exception and gives no reason.
    """
    broad = {"Exception", "BaseException"}
    for node in module.nodes:
        if isinstance(node, ast.Call) and module.dotted(node.func) == "contextlib.suppress":
            if any(_exception_names(argument) & broad for argument in node.args):
                yield Offence(node.lineno, "suppress() hides what nobody expected")
        elif isinstance(node, ast.ExceptHandler) and _exception_names(node.type) & broad:
            raises = any(isinstance(each, ast.Raise) for each in ast.walk(node))
            if not raises and "#" not in module.source.split("\n")[node.lineno - 1]:
                yield Offence(node.lineno, "a broad except gives no reason on its line")


def hidden_imports(module: Module) -> Iterator[Offence]:
    """Find `__import__`, which ruff cannot ban because it is a builtin."""
    for node in module.nodes:
        if isinstance(node, ast.Name) and node.id == "__import__":
            yield Offence(node.lineno, "__import__ hides a dependency: use an import statement")


_GUESSING_METHODS = ("exists", "is_dir", "is_file")
_GUESSING_NAMES = {
    "os.F_OK",
    *(f"os.path.{name}" for name in ("exists", "lexists", "isdir", "isfile")),
    *(f"pathlib.Path.{name}" for name in _GUESSING_METHODS),
}


def absence(module: Module) -> Iterator[Offence]:
    """Find the tests for a file that answer "no" after any error, such as a lack of permission."""
    for node in module.nodes:
        # `Disk.exists` takes a path, and raises its errors.
        method = node.func if isinstance(node, ast.Call) and not node.args else None
        if module.dotted(node) in _GUESSING_NAMES or (
            isinstance(method, ast.Attribute) and method.attr in _GUESSING_METHODS
        ):
            text = f"{ast.unparse(node)} takes an error for absence: use runtime.disk.absence"
            yield Offence(_line(node), text)


_BARE_NOQA = re.compile(r"(?m)# (?:ruff: )?noqa: [A-Z]+\d+(?:, [A-Z]+\d+)*$")


def explained(module: Module) -> Iterator[Offence]:
    """An exception from one of ruff's rules gives its reason on the same line."""
    for found in _BARE_NOQA.finditer(module.source):
        line = module.source.count("\n", 0, found.start()) + 1
        yield Offence(line, f"`{found[0]}` gives no reason")


def leftovers(module: Module) -> Iterator[Offence]:
    """Find the two ways in which a small request or batch can leave much memory behind."""
    for node in module.nodes:
        if isinstance(node, ast.Call) and (
            module.dotted(node.func) == "minikafka.records.record.decode_records"
            and len(node.args) + len(node.keywords) < 3
        ):
            yield Offence(node.lineno, "a batch is decoded without limits: use decode_batch")
        elif isinstance(node, ast.ExceptHandler) and "KafkaError" in _exception_names(node.type):
            for each in ast.walk(node):
                stored = [each.value] if isinstance(each, ast.Assign) else getattr(each, "elts", [])
                if any(isinstance(part, ast.Name) and part.id == node.name for part in stored):
                    yield Offence(node.lineno, "an error is kept with its traceback: detach it")


def _exception_names(node: ast.expr | None) -> set[str]:
    if isinstance(node, ast.Tuple):
        return set().union(*map(_exception_names, node.elts))
    return {node.id} if isinstance(node, ast.Name) else set()


def circles(module: Module) -> Iterator[Offence]:
    """Imports go one way, including those for types, so that a file can be read on its own."""
    if cycles := module.ask(Project.cycles_of, module.path):
        for name, line in module.outline.imports.items():
            if (other := module.ask(Project.path_of, name)) in cycles:
                yield Offence(line, f"{other} imports this file, directly or not")


def module_state(module: Module) -> Iterator[Offence]:
    """Several brokers share an interpreter: nothing that changes lives at module level.

    A container that begins empty is there to be filled, whatever its name, unless its type says
    that nobody may (`Mapping`); a table is not empty.
    """
    makers = {"list", "dict", "set", "bytearray", "defaultdict", "deque", "OrderedDict", "Counter"}
    for statement in module.tree.body:
        if isinstance(statement, ast.Assign | ast.AnnAssign):
            value = statement.value
            empty = isinstance(value, ast.List | ast.Dict | ast.Set) and not ast.unparse(
                value
            ).strip("[]{}")
            made = (
                isinstance(value, ast.Call)
                and ast.unparse(value.func).rpartition(".")[2].partition("[")[0] in makers
                and not (value.args and isinstance(value.args[0], ast.List | ast.Dict))
            )
            annotation = getattr(statement, "annotation", None)
            read_only = annotation is not None and "Mapping[" in ast.unparse(annotation)
            if (empty or made) and not read_only:
                yield Offence(statement.lineno, f"module state: {ast.unparse(statement)[:60]}")


_PLATFORM_NAMES = {"sys.platform", "os.name", "os.uname", "platform.system", "platform.platform"}
_PLATFORM_MODULES = {"fcntl", "resource", "pwd", "grp", "termios", "msvcrt", "winreg", "_winapi"}
_SYSTEM_MODULES = {"os", "signal", "mmap", "select"}


def portable(module: Module) -> Iterator[Offence]:
    """Only the runtime knows the operating system, so all other code runs the same everywhere.

    mypy finds the calls that one system lacks. This rule finds the checks that would hide them.
    """
    for name, line in module.outline.imports.items():
        if name.partition(".")[0] in _PLATFORM_MODULES:
            yield Offence(line, f"{name} does not exist on every platform")
    for node in module.nodes:
        if (dotted := module.dotted(node)) in _PLATFORM_NAMES:
            yield Offence(_line(node), f"{dotted} is a platform check")
        elif (
            isinstance(node, ast.Call)
            and isinstance(node.func, ast.Name)
            and node.func.id in ("hasattr", "getattr")
            and module.dotted(node.args[0]) in _SYSTEM_MODULES
        ):
            yield Offence(node.lineno, f"{ast.unparse(node)} is a platform check")


_LOG_OFFSETS = ("log_start_offset", "log_end_offset", "recovery_point")
_LOG_SEGMENTS = "minikafka.server.log.segments"
_LOG_READER = "minikafka.server.log.reading.log_reader"
_EPOCH_QUERIES = ("at", "end_offset", "entries", "latest", "latest_start")


def log_boundary(module: Module) -> Iterator[Offence]:
    """Code outside the log's package goes through `PartitionLog`, which alone changes the log's
    offsets, and which changes its parts only through their methods.
    """
    if not module.path.startswith("minikafka/server/log/"):
        yield from _uses_of_log_parts(module)
    is_partition_log = module.path == "minikafka/server/log/partition_log.py"
    for node in module.nodes:
        if not isinstance(node, ast.Attribute | ast.Subscript) or isinstance(node.ctx, ast.Load):
            continue
        owner = ast.unparse(node.value)
        if is_partition_log:
            if owner not in ("self", "log"):
                yield Offence(node.lineno, f"only a method of {owner} may change its contents")
        elif getattr(node, "attr", "") in _LOG_OFFSETS and owner.endswith(("log", "future")):
            yield Offence(node.lineno, f"only PartitionLog may assign {ast.unparse(node)}")


def _uses_of_log_parts(module: Module) -> Iterator[Offence]:
    """Find uses of a log's segments. In the server, also find uses of its reader, and any use of
    its leader epochs that is not a query. Tools, the test kit and the simulation may use those two.
    """
    is_server = module.path.startswith("minikafka/server/")
    private = (_LOG_SEGMENTS, _LOG_READER) if is_server else (_LOG_SEGMENTS,)
    for name, line in module.outline.imports.items():
        if name.startswith(private):
            yield Offence(line, f"{name} is private to the log")
    attributes = [node for node in module.nodes if isinstance(node, ast.Attribute)]
    queried = {node.value for node in attributes if node.attr in _EPOCH_QUERIES}
    for node in attributes:
        if node.attr == "reader":  # `services.reader` is the broker's `PartitionReader`.
            is_part = is_server and not ast.unparse(node.value).endswith(("services", "self"))
        elif node.attr == "leader_epochs":
            is_part = is_server and node not in queried
        else:
            is_part = node.attr in ("segments", "segment")
        if is_part:
            yield Offence(node.lineno, f"{ast.unparse(node)} bypasses the methods of PartitionLog")


def mocks(module: Module) -> Iterator[Offence]:
    """Tests use real objects. They may still replace a function to inject a fault or a bug."""
    for node in module.nodes:
        if (module.dotted(node) or "").startswith("unittest.mock"):
            yield Offence(_line(node), "a mock proves nothing about our code")


def sleeps(module: Module) -> Iterator[Offence]:
    """Tests wait for conditions, never for the clock alone."""
    loops = [node for node in module.nodes if isinstance(node, ast.While)]
    polled = {inner for loop in loops for inner in ast.walk(loop)}
    for node in module.nodes:
        if module.dotted(node) == "time.sleep":
            yield Offence(_line(node), "time.sleep: wait for what is to happen, not for a while")
        elif _sleeps_a_while(module, node) and node not in polled:
            yield Offence(_line(node), "asyncio.sleep: wait for what is to happen, in a loop")


def _sleeps_a_while(module: Module, node: ast.AST) -> bool:
    """Whether this calls asyncio.sleep with more than 0, which is but a turn of the loop."""
    return (
        isinstance(node, ast.Call)
        and module.dotted(node.func) == "asyncio.sleep"
        and ast.unparse(node.args[0]) != "0"
    )


def _line(node: ast.AST) -> int:
    line = getattr(node, "lineno", 0)
    assert isinstance(line, int)
    return line
