"""A mypy plugin that keeps each fact of the engine derived in one place.

- Outside the engine, code reads `medmost.domain.reasons` instead of the flags that block a pair.
- Only the engine calls `merge`. Everything else calls `plan_pair`, which also plans retractions.

The checks need types, because other classes have attributes with the same names.
"""

from collections.abc import Callable
from pathlib import Path

from mypy.errorcodes import ErrorCode
from mypy.plugin import AttributeContext, FunctionContext, Plugin
from mypy.types import Type

BOUNDARY = ErrorCode("engine-boundary", "Use the engine's reasons and plans", "medmost")
ENGINE = {"domain", "store", "sync", "upgrades"}
PAIR_FLAGS = "hold holds superseded retraction rejection"
OWNERSHIP_FLAGS = "owner_unclear misplaced disowned disputed may_follow"
FLAGS = {
    "medmost.domain.record.SideState.restricted",
    *(f"medmost.domain.pair.Pair.{name}" for name in PAIR_FLAGS.split()),
    *(f"medmost.domain.patients.pair_part.OwnershipPart.{name}" for name in OWNERSHIP_FLAGS.split()),
}


def _is_engine(path: str) -> bool:
    parts = Path(path).parts
    return any(parts[index - 1] == "medmost" for index, part in enumerate(parts) if part in ENGINE)


def _check_flag(context: AttributeContext) -> Type:
    if not _is_engine(context.api.path):
        message = "Use medmost.domain.reasons instead of the flags of a pair"
        context.api.fail(message, context.context, code=BOUNDARY)
    return context.default_attr_type


def _check_merge(context: FunctionContext) -> Type:
    if not _is_engine(context.api.path):
        context.api.fail("Call plan_pair instead of merge", context.context, code=BOUNDARY)
    return context.default_return_type


class Boundaries(Plugin):
    def get_attribute_hook(self, fullname: str) -> Callable[[AttributeContext], Type] | None:
        return _check_flag if fullname in FLAGS else None

    def get_function_hook(self, fullname: str) -> Callable[[FunctionContext], Type] | None:
        return _check_merge if fullname == "medmost.domain.merge.merge" else None


def plugin(_version: str) -> type[Plugin]:
    return Boundaries
