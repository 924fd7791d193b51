"""Finds the guards of access control: the permission checks, the authorizer and SASL.

Permission checks are spread over the server, so they are found by their text, and a new one needs
no entry here. The permissions that a handler declares as `needs` are not guards. One place enforces
them all, and a test compares the declarations with the manual.
"""

import ast
import re
from pathlib import Path
from typing import Any

from long_runs.mutation.guards import Rewriter, SwitchedSource

AREAS = {
    "authorizer": """
        security/authorizer/caller.py security/authorizer/hosts.py
        security/authorizer/permissions.py security/authorizer/standard_authorizer.py
        security/authorizer/denials.py metadata/acl_image.py
    """,
    "sasl": """
        network/sasl_gate.py security/sasl/authenticator.py security/sasl/mechanism.py
        security/sasl/plain.py security/sasl/scram.py security/sasl/listener.py
    """,
    "tokens": """
        security/sasl/oauthbearer.py security/sasl/*_tokens.py security/sasl/jwks.py
        metadata/delegation_tokens.py controller_core/access/delegation_tokens.py
        api/admin/delegation_tokens.py
    """,
}
"""The files in `minikafka/server` that do nothing but control access."""

SELECTIONS = [
    """
    simulation/security/rights simulation/security/sasl unit/security/test_standard_authorizer.py
    unit/security/test_oauth_tokens.py unit/security/test_sasl_configuration.py
    unit/api/test_security_absent.py
    """,
    """
    unit/security/test_costs_of_many_acls.py unit/security/test_option_audit.py
    unit/security/test_secrets.py unit/api/test_dispatch.py simulation/security/test_*.py
    unit/api/test_transactions.py unit/controller_runtime/test_node_to_controller.py
    """,
]
"""The paths in `tests`, nearest first."""

_CONCERNS_PERMISSIONS = re.compile(
    r"caller\.(may|denial|require|principal|acl_generation)|\.authorizer is |require_permissions\("
)
_WHEN_ALLOWED = {"may": True, "may_on_any": True, "denial": None}
"""What the methods of `Caller` return for a caller who has the permission."""


class _AccessRewriter(Rewriter):
    """Also treats the result of a permission check, and a returned comparison, as a guard.

    An early `return` can grant access, so its condition is tried as always true as well.
    """

    exits = (ast.Raise,)

    def visit_Call(self, node: ast.Call) -> ast.AST:
        if (method := _method_of_caller(node)) is None:
            return super().visit_Call(node)
        return self._replaceable(node, _WHEN_ALLOWED[method], f"`{self._text(node)}` always allows")

    def visit_Return(self, node: ast.Return) -> ast.AST:
        if not isinstance(node.value, ast.Compare):
            return self.generic_visit(node)
        node.value = self._condition(node.value, [False, True])
        return node

    def _condition(self, node: ast.expr, constants: list[bool]) -> ast.expr:
        # A condition that is just a permission check gets its guard from `visit_Call`.
        return super()._condition(node, [] if _method_of_caller(node) else constants)


class _PermissionRewriter(_AccessRewriter):
    """Keeps only the permission checks of a file, and the conditions under which they are made."""

    def visit(self, node: ast.AST) -> Any:
        match node:
            case ast.stmt() | ast.expr() if not _CONCERNS_PERMISSIONS.search(self._text(node)):
                return node
        return super().visit(node)


def _method_of_caller(node: ast.expr) -> str | None:
    """Return the method's name if an expression only calls one of `_WHEN_ALLOWED`."""
    match node:
        case ast.UnaryOp(ast.Not(), inner) | ast.NamedExpr(value=inner):
            return _method_of_caller(inner)
        case ast.Call(ast.Attribute(attr=name)) if name in _WHEN_ALLOWED:
            return name
    return None


def switched_source(server: Path, files_by_area: dict[str, list[Path]]) -> SwitchedSource:
    """Return the guards of the listed files, after the permission checks of all other files."""
    listed = {path for paths in files_by_area.values() for path in paths}
    others = (path for path in sorted(server.rglob("*.py")) if path not in listed)
    checking = [path for path in others if _CONCERNS_PERMISSIONS.search(path.read_text("utf-8"))]
    return SwitchedSource(
        {"permissions": checking, **files_by_area},
        {"permissions": _PermissionRewriter, **dict.fromkeys(files_by_area, _AccessRewriter)},
    )
