"""Finds the guards in the source, and imports it with a switch in front of each one.

A guard is one of these:

- The condition of an `if` whose body leaves with `raise`, `return`, `continue` or `break`. Without
  the guard, the body never runs.
- The condition of any other `if`, or of a conditional expression. It counts as two guards, because
  the body may run always or never.
- An operand of `and` or `or` in a condition, and the filter of a comprehension.
- A statement that calls a function such as `check_epoch` or `validate_request`.
- An argument of `min(a, b)` or `max(a, b)`.

A removed condition is still evaluated and only its result is ignored, so its assignments and other
side effects remain. Assertions are not guards, because they only detect bugs. `access_control.py`
adapts this definition to the code that decides who may do what.
"""

import ast
import re
import sys
from collections import Counter
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from hashlib import sha256
from importlib.abc import MetaPathFinder
from importlib.machinery import ModuleSpec, PathFinder, SourceFileLoader
from pathlib import Path
from types import CodeType, ModuleType
from typing import Any

_SWITCHES = "_guard_switches"
_CHECK = re.compile(r"_?(check|validate|require|ensure|verify|refuse|reject)(_|$)")


@dataclass(frozen=True)
class Guard:
    """One removable guard. Its `key` stays the same until the code of its function changes."""

    key: str
    area: str
    path: Path
    line: int
    function: str
    change: str


class Switches:
    """Removes one guard, and notes the guards that make a difference in the running code.

    The rewritten source calls these methods with each guard's position in the list of all guards.
    """

    def __init__(self) -> None:
        self.removed: int | None = None
        self.reached: set[int] = set()

    def condition(self, index: int, value: object, without_guard: bool | None) -> object:
        if bool(value) == bool(without_guard):
            return value
        self.reached.add(index)
        return without_guard if index == self.removed else value

    def limit(self, index: int, choose: Callable[[Any, Any], Any], first: Any, second: Any) -> Any:
        chosen = choose(first, second)
        if first == second:
            return chosen
        index, other = (index, second) if chosen is first else (index + 1, first)
        self.reached.add(index)
        return other if index == self.removed else chosen

    @contextmanager
    def check(self, index: int) -> Iterator[None]:
        try:
            yield
        except Exception:
            self.reached.add(index)
            if index != self.removed:
                raise


class Rewriter(ast.NodeTransformer):
    """Routes the guards of one file through `Switches`, and appends them to `guards`."""

    exits: tuple[type[ast.stmt], ...] = (ast.Raise, ast.Return, ast.Continue, ast.Break)
    """An `if` whose body ends with one of these statements is only tried as never true."""

    def __init__(self, area: str, path: Path, guards: list[Guard]) -> None:
        self._area, self._path, self._guards = area, path, guards
        self._lines = path.read_bytes().splitlines()
        self._function = self._digest = ""
        self._counts: Counter[str] = Counter()

    def visit_FunctionDef(self, node: ast.FunctionDef | ast.AsyncFunctionDef) -> ast.AST:
        outer, place = (self._function, self._digest), f"{self._area} {self._path.name}"
        self._function, self._digest = node.name, f"{place} {self._text(node)}"
        self.generic_visit(node)
        self._function, self._digest = outer
        return node

    def visit_AsyncFunctionDef(self, node: ast.AsyncFunctionDef) -> ast.AST:
        return self.visit_FunctionDef(node)

    def visit(self, node: ast.AST) -> Any:
        # Code outside of functions runs at import, before any guard is removed.
        holds_functions = ast.Module | ast.ClassDef | ast.FunctionDef | ast.AsyncFunctionDef
        return super().visit(node) if self._function or isinstance(node, holds_functions) else node

    def visit_Assert(self, node: ast.Assert) -> ast.AST:
        return node

    def visit_If(self, node: ast.If | ast.IfExp) -> ast.AST:
        leaves = isinstance(node, ast.If) and isinstance(node.body[-1], self.exits)
        test, node.test = node.test, ast.copy_location(ast.Constant(None), node.test)
        test = self._condition(test, [False] if leaves else [False, True])
        self.generic_visit(node)
        node.test = test
        return node

    def visit_IfExp(self, node: ast.IfExp) -> ast.AST:
        return self.visit_If(node)

    def visit_comprehension(self, node: ast.comprehension) -> ast.AST:
        node.iter = self.visit(node.iter)
        node.ifs = [self._condition(test, [True]) for test in node.ifs]
        return node

    def visit_BoolOp(self, node: ast.BoolOp) -> ast.AST:
        # Without a comparison or a negation, this usually chooses a value, as in `name or default`.
        if any(isinstance(value, ast.Compare | ast.UnaryOp) for value in node.values):
            return self._condition(node, [])
        return self.generic_visit(node)

    def visit_Call(self, node: ast.Call) -> ast.AST:
        self.generic_visit(node)
        match node:
            case ast.Call(ast.Name("min" | "max"), [first, second], []) if not any(
                isinstance(argument, ast.Starred) for argument in (first, second)
            ):
                index = self._add(node, f"`{self._text(node)}` ignores its first argument")
                self._add(node, f"`{self._text(node)}` ignores its second argument")
                return _switch("limit", node, index, node.func, first, second)
            case _:
                return node

    def visit_Expr(self, node: ast.Expr) -> ast.AST:
        self.generic_visit(node)
        match node.value:
            case ast.Call(ast.Name(name) | ast.Attribute(attr=name)) if _CHECK.match(name):
                index = self._add(node, f"`{self._text(node)}` never raises")
                block = ast.With([ast.withitem(_switch("check", node, index))], [node])
                return ast.copy_location(block, node)
        return node

    def _condition(self, node: ast.expr, constants: list[bool]) -> ast.expr:
        """Add a guard for each of the `constants` that may replace the condition."""
        text = self._text(node)
        if isinstance(node, ast.BoolOp):
            neutral = isinstance(node.op, ast.And)
            node.values = [self._condition(value, [neutral]) for value in node.values]
            # Removing all operands at once would show nothing that removing each does not.
            constants = [constant for constant in constants if constant != neutral]
        else:
            node = self.visit(node)
        for constant in constants:
            change = f"`{text}` is {'always' if constant else 'never'} true"
            node = self._replaceable(node, constant, change)
        return node

    def _replaceable(self, node: ast.expr, constant: bool | None, change: str) -> ast.expr:
        return _switch("condition", node, self._add(node, change), node, ast.Constant(constant))

    def _add(self, node: ast.expr | ast.stmt, change: str) -> int:
        self._counts[self._digest] += 1
        key = sha256(f"{self._digest} {self._counts[self._digest]}".encode()).hexdigest()[:12]
        self._guards.append(Guard(key, self._area, self._path, node.lineno, self._function, change))
        return len(self._guards) - 1

    def _text(self, node: ast.expr | ast.stmt) -> str:
        lines = self._lines[node.lineno - 1 : node.end_lineno]
        lines[-1] = lines[-1][: node.end_col_offset]
        lines[0] = lines[0][node.col_offset :]
        return " ".join(b" ".join(lines).decode().split())


def _switch(method: str, place: ast.AST, index: int, *arguments: ast.expr) -> ast.expr:
    function = ast.Attribute(ast.Name(_SWITCHES, ast.Load()), method, ast.Load())
    return ast.copy_location(ast.Call(function, [ast.Constant(index), *arguments], []), place)


class SwitchedSource(MetaPathFinder):
    """The guards of some source files, and an import hook that makes them removable.

    The rewritten code exists only in memory. Neither the files nor their bytecode caches change.
    `rewriters` has the areas whose guards differ from the usual ones.
    """

    def __init__(
        self,
        files_by_area: Mapping[str, list[Path]],
        rewriters: Mapping[str, type[Rewriter]] | None = None,
    ) -> None:
        self.guards: list[Guard] = []
        self.switches = Switches()
        self._code: dict[Path, CodeType] = {}
        self._imported: set[str] = set()
        for area, paths in files_by_area.items():
            rewriter = (rewriters or {}).get(area, Rewriter)
            for path in paths:
                tree = rewriter(area, path, self.guards).visit(ast.parse(path.read_bytes()))
                ast.fix_missing_locations(tree)
                self._code[path] = compile(tree, path, "exec", dont_inherit=True)

    def install(self) -> None:
        """Apply to all later imports. None of the files may have been imported yet."""
        sys.meta_path.insert(0, self)

    def clear_caches(self) -> None:
        """Make cached functions run their guards again, in place of repeating earlier results."""
        for name in self._imported & sys.modules.keys():
            for value in vars(sys.modules[name]).values():
                if hasattr(value, "cache_clear") and value.__module__ == name:
                    value.cache_clear()

    def find_spec(
        self, name: str, path: Sequence[str] | None, target: ModuleType | None = None
    ) -> ModuleSpec | None:
        spec = PathFinder.find_spec(name, path)
        if spec is None or spec.origin is None:
            return None
        if (code := self._code.get(Path(spec.origin).resolve())) is None:
            return None
        self._imported.add(name)
        spec.loader = _Loader(name, code, self.switches)
        return spec


class _Loader(SourceFileLoader):
    def __init__(self, name: str, code: CodeType, switches: Switches) -> None:
        super().__init__(name, code.co_filename)
        self._code, self._switches = code, switches

    def exec_module(self, module: ModuleType) -> None:
        vars(module)[_SWITCHES] = self._switches
        exec(self._code, vars(module))
