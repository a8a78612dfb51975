"""Generation of mutants: small changes to a module's source, each of which must make a test fail.

Mutations apply to comparisons, `and`/`or`, `not`, conditions (always or never true), constants, return
values, arithmetic and entire statements (removed). Docstrings, annotations, assertions and class bodies other
than methods are not mutated.

With `branches`, only conditions and their operands are mutated. Each mutant then specifies the value that its
condition must have in a test that detects it, and `probed` instruments a module to record those values.
"""

from __future__ import annotations

import ast
import copy
from collections.abc import Callable, Iterator
from typing import Any, NamedTuple

COMPARISON_SWAPS = {
    ast.Eq: ast.NotEq,
    ast.NotEq: ast.Eq,
    ast.Lt: ast.LtE,
    ast.LtE: ast.Lt,
    ast.Gt: ast.GtE,
    ast.GtE: ast.Gt,
    ast.Is: ast.IsNot,
    ast.IsNot: ast.Is,
    ast.In: ast.NotIn,
    ast.NotIn: ast.In,
}
OPERATOR_SWAPS = {
    ast.Add: ast.Sub,
    ast.Sub: ast.Add,
    ast.Mult: ast.FloorDiv,
    ast.FloorDiv: ast.Mult,
    ast.BitOr: ast.BitAnd,
    ast.BitAnd: ast.BitOr,
    ast.Mod: ast.Mult,
}
FUNCTIONS = (ast.FunctionDef, ast.AsyncFunctionDef)
BUILTIN_SWAPS = {"any": "all", "all": "any", "min": "max", "max": "min"}


class Mutant(NamedTuple):
    definition: str  # the qualified name of the function or module constant
    description: str  # the original and the mutated line, which identify the mutant
    tree: ast.Module
    line: int  # the line number of the change
    condition: str = ""  # the condition that distinguishes the mutant from the original; see `probed`
    outcome: bool | None = None  # the value of that condition for which they differ; None means either


class Change(NamedTuple):
    """A mutation. Calling `make` applies it in place and returns a function that undoes it."""

    apply: Callable[[], Callable[[], object]]
    condition: ast.AST
    outcome: bool | None


def mutants(source: str, *, branches: bool = False) -> Iterator[Mutant]:
    """Yield every mutant of a module, one definition at a time."""
    tree = ast.parse(source)
    counts: dict[tuple[str, str], int] = {}
    for definition, root in _definitions(tree):
        before, ignored = ast.unparse(root).splitlines(), set(_ignored_nodes(root))
        names, boolean_nodes = _names(definition, root), _boolean_nodes(root)
        for node in ast.walk(root):
            line = _line(node, root)
            changes = _branch_changes(node, boolean_nodes) if branches else map(_plain, _changes(node))
            for change in () if id(node) in ignored else changes:
                undo = change.apply()
                name = (definition, _describe_change(before, ast.unparse(root).splitlines()))
                counts[name] = counts.get(name, 0) + 1
                number = f" #{counts[name]}" if counts[name] > 1 else ""
                condition = names.get(id(change.condition), "")
                yield Mutant(
                    definition,
                    name[1] + number,
                    _extract(definition, root, tree),
                    line,
                    condition,
                    change.outcome,
                )
                undo()


PROBE = "__saw__"


def probed(source: str, *, probes: bool = True) -> Iterator[tuple[str, ast.Module]]:
    """Yield every function of a module, with each condition passed to `__saw__(name, value)`.

    If `probes` is false, yield the original functions, which removes the instrumentation.
    """
    tree = ast.parse(source)
    for definition, root in _definitions(tree):
        if isinstance(root, ast.Assign):
            continue
        ignored, boolean_nodes, names = (
            set(_ignored_nodes(root)),
            _boolean_nodes(root),
            _names(definition, root),
        )
        conditions = {
            id(change.condition): names[id(change.condition)]
            for node in ast.walk(root)
            if id(node) not in ignored
            for change in _branch_changes(node, boolean_nodes)
        }
        _Probes(conditions if probes else {}).visit(root)
        yield definition, _extract(definition, root, tree)


class _Probes(ast.NodeTransformer):
    def __init__(self, conditions: dict[int, str]) -> None:
        self._conditions = conditions

    def visit(self, node: ast.AST) -> Any:
        name = self._conditions.get(id(node))
        node = self.generic_visit(node)
        if name is None:
            return node
        return ast.Call(ast.Name(PROBE, ast.Load()), [ast.Constant(name), node], [])


def _names(definition: str, root: ast.AST) -> dict[int, str]:
    """Return a name for every node of a function. The names are stable across parses of the same source."""
    return {id(node): f"{definition} {number}" for number, node in enumerate(ast.walk(root))}


def _boolean_nodes(root: ast.AST) -> set[int]:
    """Return the IDs of conditions and their operands, for which only the truth value matters."""
    ids: set[int] = set()
    for node in ast.walk(root):  # parents come first
        if isinstance(node, (ast.If, ast.IfExp, ast.While)):
            ids.add(id(node.test))
        elif isinstance(node, ast.comprehension):
            ids.update(map(id, node.ifs))
        elif isinstance(node, ast.UnaryOp) and isinstance(node.op, ast.Not):
            ids.add(id(node.operand))
        elif isinstance(node, ast.BoolOp) and id(node) in ids:
            ids.update(map(id, node.values))
    return ids


def _line(node: Any, root: Any) -> int:
    """Return the first line of the changed node that is executed."""
    part = node.test if isinstance(node, (ast.If, ast.IfExp, ast.While)) else node
    part = node.ifs[0] if isinstance(node, ast.comprehension) and node.ifs else part
    return int(getattr(part, "lineno", root.lineno))


def _extract(definition: str, root: Any, module: ast.Module) -> ast.Module:
    """Return a module that contains only the function.

    For a constant, copy the entire module, because other constants may be derived from it.
    """
    if isinstance(root, ast.Assign):
        return ast.fix_missing_locations(_Operands().visit(copy.deepcopy(module)))
    name, _, method = definition.partition(".")
    node = _Operands().visit(copy.deepcopy(root))
    if method:
        node = ast.ClassDef(name, bases=[], keywords=[], body=[node], decorator_list=[])
    return ast.fix_missing_locations(ast.Module([node], type_ignores=[]))


class _Operands(ast.NodeTransformer):
    """Replaces an `and` or `or` that has only one operand with that operand, so that it compiles."""

    def visit_BoolOp(self, node: ast.BoolOp) -> ast.AST:
        self.generic_visit(node)
        return node if len(node.values) > 1 else node.values[0]


def _definitions(tree: ast.Module) -> Iterator[tuple[str, Any]]:
    for node in tree.body:
        if isinstance(node, FUNCTIONS):
            yield node.name, node
        elif isinstance(node, ast.ClassDef):
            yield from (
                (f"{node.name}.{member.name}", member)
                for member in node.body
                if isinstance(member, FUNCTIONS)
            )
        elif (
            isinstance(node, ast.Assign)
            and isinstance(node.targets[0], ast.Name)
            and not _is_type(node.value)
        ):
            yield node.targets[0].id, node


def _ignored_nodes(root: Any) -> Iterator[int]:
    """Yield the IDs of nodes that are never mutated: docstrings, annotations and assertions."""
    for node in ast.walk(root):
        parts = [getattr(node, "annotation", None), getattr(node, "returns", None)]
        if isinstance(node, ast.Assert) or (
            isinstance(node, ast.Expr) and isinstance(node.value, ast.Constant)
        ):
            parts.append(node)
        for part in parts:
            yield from map(id, ast.walk(part)) if part is not None else ()


def _describe_change(before: list[str], after: list[str]) -> str:
    """Return the changed lines in the form "original -> mutated"."""
    while before and after and before[0] == after[0]:
        before, after = before[1:], after[1:]
    while before and after and before[-1] == after[-1]:
        before, after = before[:-1], after[:-1]
    original, mutated = ("; ".join(line.strip() for line in lines) for lines in (before, after))
    return f"{original} -> {mutated}" if mutated else f"{original} ->"


# ---------------------------------------------------------------- mutations
def _changes(node: ast.AST) -> Iterator[Any]:
    """Yield functions that each apply one mutation in place and return a function that undoes it."""
    if isinstance(node, ast.Compare):
        for index, op in enumerate(node.ops):
            if type(op) in COMPARISON_SWAPS:
                yield lambda index=index, op=op: _put(node.ops, index, COMPARISON_SWAPS[type(op)]())
    elif isinstance(node, ast.BoolOp):
        yield lambda: _set(node, "op", ast.And() if isinstance(node.op, ast.Or) else ast.Or())
        yield from (change.apply for change in _without_operands(node, set()))
    elif isinstance(node, ast.BinOp) and type(node.op) in OPERATOR_SWAPS:
        yield lambda: _set(node, "op", OPERATOR_SWAPS[type(node.op)]())
    elif isinstance(node, ast.Constant):
        yield from _constant_changes(node)
    elif isinstance(node, ast.Name) and node.id in BUILTIN_SWAPS:
        yield lambda: _set(node, "id", BUILTIN_SWAPS[node.id])
    elif isinstance(node, ast.Return) and node.value is not None and not _is_none(node.value):
        yield lambda: _set(node, "value", ast.Constant(None))
    yield from (change.apply for change in _condition_changes(node))
    yield from _statement_changes(node)


def _plain(apply: Callable[[], Callable[[], object]]) -> Change:
    return Change(apply, ast.Pass(), None)


def _branch_changes(node: ast.AST, boolean_nodes: set[int]) -> Iterator[Change]:
    if isinstance(node, ast.BoolOp):
        yield from _without_operands(node, boolean_nodes)
    elif not isinstance(node, ast.UnaryOp):
        yield from _condition_changes(node)


def _without_operands(node: ast.BoolOp, boolean_nodes: set[int]) -> Iterator[Change]:
    """Yield mutations that remove one operand of `and` or `or`.

    Such a mutant differs from the original if the operand has the value that short-circuits the expression.
    """
    for index, operand in enumerate(node.values):
        last = index == len(node.values) - 1
        yield Change(
            lambda index=index: _set(node, "values", [*node.values[:index], *node.values[index + 1 :]]),
            operand,
            None if last and id(node) not in boolean_nodes else isinstance(node.op, ast.Or),
        )


def _constant_changes(node: ast.Constant) -> Iterator[Any]:
    if isinstance(node.value, bool):
        yield lambda: _set(node, "value", not node.value)
    elif isinstance(node.value, (int, float)):
        yield lambda: _set(node, "value", node.value + 1)
    elif isinstance(node.value, str) and node.value:
        yield lambda: _set(node, "value", node.value + "~")


def _condition_changes(node: ast.AST) -> Iterator[Change]:
    if isinstance(node, (ast.If, ast.IfExp, ast.While)):
        always = () if isinstance(node, ast.While) else (True,)
        for value in (*always, False):
            yield Change(lambda value=value: _set(node, "test", ast.Constant(value)), node.test, not value)
    elif isinstance(node, ast.comprehension):
        for index, condition in enumerate(node.ifs):
            yield Change(lambda index=index: _put(node.ifs, index, ast.Constant(True)), condition, False)
    elif isinstance(node, ast.UnaryOp) and isinstance(node.op, ast.Not):
        # `not not x` has the truth value of x and is still a bool.
        yield Change(lambda: _set(node, "operand", ast.UnaryOp(ast.Not(), node.operand)), node, None)


def _statement_changes(node: ast.AST) -> Iterator[Any]:
    """Yield mutations that replace a statement with `pass` if it is an assignment, a call or a jump."""
    for body in (getattr(node, name, None) for name in ("body", "orelse")):
        if not isinstance(body, list):
            continue
        for index, statement in enumerate(body):
            is_simple = isinstance(
                statement, (ast.Assign, ast.AugAssign, ast.Delete, ast.Continue, ast.Break)
            )
            is_call = isinstance(statement, ast.Expr) and isinstance(
                statement.value, (ast.Call, ast.YieldFrom)
            )
            is_early_return = isinstance(statement, ast.Return) and len(body) > 1 and index < len(body) - 1
            if (
                is_simple
                or is_call
                or is_early_return
                or (isinstance(statement, ast.Return) and not isinstance(node, ast.FunctionDef))
            ):
                yield lambda body=body, index=index, statement=statement: _put(
                    body, index, ast.copy_location(ast.Pass(), statement)
                )


def _is_type(node: ast.AST) -> bool:
    return isinstance(node, ast.Subscript)  # Literal[…], dict[…]


def _is_none(node: ast.AST) -> bool:
    return isinstance(node, ast.Constant) and node.value is None


def _set(node: Any, name: str, value: Any) -> Any:
    """Set an attribute and return a function that restores its previous value."""
    previous = getattr(node, name)
    setattr(node, name, value)
    return lambda: setattr(node, name, previous)


def _put(items: list[Any], index: int, value: Any) -> Any:
    """Replace a list item and return a function that restores its previous value."""
    previous = items[index]
    items[index] = value
    return lambda: items.__setitem__(index, previous)
