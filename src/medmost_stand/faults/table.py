"""The registry of all effects, with their parameters and implementations."""

from collections.abc import Awaitable, Callable
from dataclasses import dataclass, field
from typing import Any

from aiohttp import web

from medmost_stand.faults import bulk, fields, lists, responses, versions
from medmost_stand.faults.distortions import Distortion
from medmost_stand.faults.rules import EffectParameter, Rule, invalid_rule, parse_rule

ResponseEffect = Callable[[Rule, web.Request, responses.ResponseFactory], Awaitable[web.StreamResponse]]


def _number(minimum: float, maximum: float, default: Any, *, integer: bool = True) -> EffectParameter:
    def is_valid(value: Any) -> bool:
        kinds = int if integer else int | float
        return not isinstance(value, bool) and isinstance(value, kinds) and minimum <= value <= maximum

    return EffectParameter(
        f"{'целое ' if integer else ''}число от {minimum:g} до {maximum:g}", is_valid, default
    )


def _path(default: str | None = None) -> EffectParameter:
    def is_valid(value: Any) -> bool:
        return isinstance(value, str) and all(value.split("."))

    expected = "имя поля, во вложенном через точку"
    return EffectParameter(expected, is_valid, default, required=default is None)


def _text_parameter(default: str) -> EffectParameter:
    return EffectParameter("слово", lambda value: isinstance(value, str) and bool(value), default)


def _value(default: Any) -> EffectParameter:
    return EffectParameter("значение", lambda _: True, default)


_RECORDS = {"records": _number(0, 1, 1.0, integer=False)}


@dataclass(frozen=True, slots=True)
class Effect:
    """An effect. It has a `handler`, a `distortion`, or neither if it is implemented elsewhere."""

    parameters: dict[str, EffectParameter] = field(default_factory=dict)
    handler: ResponseEffect | None = None
    distortion: type[Distortion] | None = None
    skips_request: bool = False
    """Whether `handler` responds without executing the request."""


EFFECTS: dict[str, Effect] = {
    "latency": Effect({"ms": _number(0, 600_000, 200)}),
    "token-expired": Effect(),
    "status": Effect(
        {"code": _number(200, 599, 503), "retry_after": _number(0, 10**9, None)},
        responses.status,
        skips_request=True,
    ),
    "request-lost": Effect(handler=responses.request_lost, skips_request=True),
    "answer-lost": Effect(handler=responses.response_lost),
    "truncated": Effect(handler=responses.truncated),
    "html-200": Effect(handler=responses.html_200, skips_request=True),
    "slow-drip": Effect({"ms": _number(0, 600_000, 200), "bytes": _number(1, 10**6, 1)}, responses.slow_drip),
    "reset": Effect(handler=responses.reset),
    "webhook-duplicate": Effect({"times": _number(1, 1000, 1)}),
    "webhook-shuffle": Effect(),
    "webhook-forged": Effect(),
    "webhook-lost": Effect(),
    "document-refused": Effect({"code": _text_parameter("VALIDATION_ERROR")}),
    "document-silent": Effect(),
    "document-late": Effect({"ms": _number(0, 86_400_000, 60_000)}),
    "document-twice": Effect(),
    "document-early": Effect(),
    "document-forgotten": Effect(),
    "document-lost": Effect(),
    "document-file-twice": Effect(),
    "document-elsewhere": Effect({"address": _text_parameter("127.0.0.2")}),
    "page-shift": Effect({"rows": _number(-1000, 1000, 1)}, distortion=lists.PageShift),
    "wrong-total": Effect({"rows": _number(-(10**9), 10**9, 7)}, distortion=lists.WrongTotal),
    "empty-list": Effect(distortion=lists.EmptyList),
    "etag-stale": Effect(distortion=versions.EtagStale),
    "versions-back": Effect({"by": _number(1, 10**9, 1)}, distortion=versions.VersionsBack),
    "other-person": Effect(
        {"keep_id": EffectParameter("true или false", lambda value: isinstance(value, bool), default=False)},
        distortion=versions.OtherPerson,
    ),
    "bulk-partial": Effect(
        {"done": _number(0, 1, 0.5, integer=False), "code": _number(400, 599, 503)},
        distortion=bulk.BulkPartial,
    ),
    "field-renamed": Effect({"field": _path(), "to": _path(), **_RECORDS}, distortion=fields.FieldRenamed),
    "field-missing": Effect({"field": _path(), **_RECORDS}, distortion=fields.FieldMissing),
    "field-extra": Effect(
        {"field": _path("новоеПоле"), "value": _value("новое значение"), **_RECORDS},
        distortion=fields.FieldExtra,
    ),
    "enum-unknown": Effect(
        {"field": _path(), "value": _value("НЕИЗВЕСТНО"), **_RECORDS}, distortion=fields.EnumUnknown
    ),
}
HOOK_EFFECTS = frozenset(name for name in EFFECTS if name.startswith("webhook-"))
DOCUMENT_EFFECTS = frozenset(name for name in EFFECTS if name.startswith("document-"))
"""The faults of РЭМД after it has accepted a document."""


def parse_rules(body: dict[str, Any]) -> list[Rule]:
    """Parse the rules in a request body, or raise `RequestRejected` with the allowed values."""
    rows = body.get("rules")
    if not isinstance(rows, list) or not all(isinstance(row, dict) for row in rows):
        raise invalid_rule('Нужен объект {"rules": [...]}')
    return [_parse(row) for row in rows]


def _parse(row: dict[str, Any]) -> Rule:
    name = row.get("effect")
    effect = EFFECTS.get(name) if isinstance(name, str) else None
    if effect is None or not isinstance(name, str):
        raise invalid_rule(f"Неизвестное действие «{name}»; можно: {', '.join(EFFECTS)}", "effect")
    return parse_rule(row, name, effect.parameters)
