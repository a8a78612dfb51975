"""Backlogs for tests of the order of work."""

from datetime import UTC, datetime, timedelta

from medmost.domain.record import Side
from support.memory.app import MemoryEnv
from support.memory.patients import PATIENTS, document, result


def days_ago(days: float) -> datetime:
    return datetime.now(UTC) - timedelta(days=days)


def add_history(env: MemoryEnv, count: int) -> None:
    """Add results that are two days old or older, the oldest first."""
    for number in range(count):
        doc = result(PATIENTS[number % len(PATIENTS)], f"old-{number}")
        env.emias.put("result", doc, at=days_ago(2 + 1000 * (count - number) / count))


def add_organizations(env: MemoryEnv, count: int) -> None:
    known = len(env.emias.refs("organization"))
    for number in range(known, known + count):
        env.emias.put("organization", document("organization", Side.EMIAS, oid=f"1.2.3.{number}"))


def written(env: MemoryEnv) -> list[str]:
    """Return the name of each result and the kind of each other record that Gosuslugi has received."""
    mapping = env.context.mappings["result"]
    return [
        mapping.read(Side.GOSUSLUGI, env.gosuslugi.doc("result", effect.ref)).fields["document_id"]
        if effect.kind == "result" and effect.op != "delete"
        else effect.kind
        for effect in env.gosuslugi.written()
        if effect.kind != "policy"
    ]
