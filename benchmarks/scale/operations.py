"""A case for every operation. One without an entry in `CALLS` runs with its default arguments."""

from collections.abc import Iterator, Sequence
from datetime import UTC, datetime, timedelta
from functools import partial
from typing import Any, Final

from benchmarks.scale import subjects as s
from benchmarks.scale.case import Case, Phase
from benchmarks.scale.installation import PASSWORD, Installation
from benchmarks.scale.subjects import Subject, response
from benchmarks.scale.town import PILOT_KIND, signature, signer
from medmost.dispatch import REQUESTS
from medmost.features.administration.exports.service import LISTS
from medmost.operations.base import WriteOperation
from medmost.store.history.journal import INCIDENTS


class Call:
    """The arguments of a case. Its `title` is an operation's name, optionally followed by a variant.

    The subjects in `after` are created first, but are not passed to the operation.
    """

    def __init__(
        self, title: str, phase: Phase | None = None, after: Sequence[Subject] = (), /, **arguments: Any
    ) -> None:
        self.title = title
        self.operation = title.split(maxsplit=1)[0]
        self.request = REQUESTS[self.operation]
        self.phase = phase or (Phase.CHANGES if issubclass(self.request, WriteOperation) else Phase.READS)
        self.after = list(after)
        self.arguments = arguments

    async def prepare(self, city: Installation) -> dict[str, Any]:
        await s.resolve(city, self.after)
        return dict(await s.resolve(city, self.arguments))


async def _signer(city: Installation) -> str:
    return await signer(city, await s.DOCUMENT(city))


async def _signature(city: Installation) -> bytes:
    return await signature(city, await s.DOCUMENT(city))


async def _consent_list(city: Installation) -> bytes:
    rows = [f"{row['oid']},{row['policy_number']},yes" for row in await s.new_consents(city)]
    return "\n".join(["oid,policy_number,consent", *rows]).encode()


def _connection(variant: str, clinic: Subject | str) -> Call:
    arguments: dict[str, Any] = {"clinics": [clinic], "kind": PILOT_KIND}
    proposal = response("clinics.connect", actor="senior", **arguments)
    return Call(f"clinics.connect {variant}", Phase.REWRITES, [proposal], **arguments)


_UPLOAD: Final[dict[str, Any]] = {"name": "list.csv", "content": _consent_list}
_OTHERS: Final[dict[str, Any]] = {"clinics": ["others"], "kind": PILOT_KIND}
_DECIDED: Final = s.selected("SELECT id FROM conflict WHERE state != 'open' ORDER BY decided_at DESC")
_DECISION: Final = response("conflicts.resolve", id=s.CONFLICT, take="emias", undo=True)
_CONTACT: Final[dict[str, Any]] = {"name": "duty", "urls": [s.own_url]}
_AMENDMENT: Final[dict[str, Any]] = {"kind": "slot", "field": "status", "side": "emias", "means": "Свободно"}
_DICTIONARY: Final = {
    "oid": "1.2.3",
    "version": "1",
    "name": "-",
    "columns": ["ID", "NAME"],
    "rows": [["1", "-"]],
}
_YESTERDAY: Final = (datetime.now(UTC) - timedelta(days=1)).isoformat()
_EARLIER_MONTH: Final = f"{datetime.now(UTC) - timedelta(days=62):%Y-%m}"
_LARGE_KINDS: Final = ("policy", "slot", "visit", "result", "vaccination")

CALLS: Final = (
    Call("accept", Phase.FULL_READS, read_only=True),
    Call("assignments.take", pair=s.AMBIGUOUS),
    Call("assignments.end", pair=s.AMBIGUOUS),
    Call("brakes.show", id=s.safety_stop),
    Call("brakes.release", ids=[s.safety_stop], reason="checked"),
    Call("bulk.show", id=s.PROPOSAL),
    Call("bulk.propose", act="pairs.release", kind="policy"),
    Call("bulk.withdraw", id=s.PROPOSAL),
    Call("bulk.approve", id=s.PROPOSAL),
    Call("bulk.undo", id=response("bulk.approve", "id", id=s.PROPOSAL, undo=True)),
    Call("conflicts.show", id=s.CONFLICT, values=True),
    Call("conflicts.resolve", id=s.CONFLICT, take="emias"),
    Call("conflicts.undo", None, [_DECISION], id=_DECIDED),
    Call("conflicts.restore", None, [_DECISION], id=_DECIDED, take="gosuslugi"),
    Call("conflicts.resolve_alike", id=s.CONFLICT, take="emias"),
    Call("dictionaries.load", dictionaries=[_DICTIONARY]),
    Call("documents.show", id=s.DOCUMENT),
    Call("documents.check", limit=20),
    Call("documents.disclosed", Phase.FULL_READS),
    Call("documents.list"),
    Call("documents.list registered", state="registered"),
    Call("documents.own", signer=_signer),
    Call("documents.own_files", ids=[s.DOCUMENT], signer=_signer),
    Call("documents.sign", id=s.DOCUMENT, signature=_signature),
    Call("dead.drop", ids=[s.failed_delivery]),
    Call("dead.retry", ids=[s.failed_delivery]),  # last, because the retry would revive the next dead letter
    Call("entries.name", pairs=[s.POLICY]),
    Call("entries.show", id=s.comparison, organization=""),
    Call("entries.judge", ids=[s.comparison], verdict="emias"),
    Call("entries.needed", policy_number=s.POLICY_NUMBER),
    *(Call(f"export {name}", Phase.CHANGES, what=name) for name in LISTS),
    Call("export.print", what="conflicts", count=1),
    Call("journal.page"),
    Call("journal.page incidents", act=INCIDENTS),
    Call("journal.write", file=s.file("journal.ndjson"), month=_EARLIER_MONTH),
    Call("limits.set", place="poll", values={"min": 300, "max": 600}),
    Call("limits.reset", place="poll"),
    Call("link.find", text=s.POLICY_NUMBER),
    Call("link.explain", links=[s.LINK]),
    Call("link.import", rows=s.new_consents, deliver=True),
    Call("link.upload", **_UPLOAD),
    Call("link.upload_decide", id=response("link.upload", "id", **_UPLOAD), confirmed=True),
    Call("link.confirm", id=s.suspended_link),
    Call("link.follow", pair=s.similar_policy, same=False),
    Call("link.revoke", id=s.LINK),
    Call("mapping.crosswalk", name="speciality"),
    Call("mapping.try", kind="policy", side="emias", document={}),
    Call("mapping.reject", None, [response("mapping.amend", value="OPEN", **_AMENDMENT)], kind="slot"),
    Call("mapping.amend", value="VACANT", actor="admin", **_AMENDMENT),
    Call("mapping.apply"),
    Call("mark", of="waiting"),
    Call("notices.contact", **_CONTACT),
    Call("notices.contact.remove", None, [response("notices.contact", **_CONTACT)], name="duty"),
    Call("notices.silence", minutes=1),
    Call("notices.silence.end", None, [response("notices.silence", minutes=1)], place=0),
    Call("shift.show"),
    Call("shift.show month", month=f"{datetime.now(UTC):%Y-%m}"),
    Call("pairs.list"),
    Call("pairs.list withheld", state="withheld"),
    Call("pairs.list outdated", state="outdated"),
    Call("pairs.list conflict", state="conflict"),
    Call("pairs.name", pairs=[s.RECORD]),
    Call("pairs.describe", pairs=[s.RECORD]),
    Call("pairs.card", pair=s.RECORD, values=True),
    Call("pairs.identity", pair=s.AMBIGUOUS),
    Call("pairs.find", policy_number=s.POLICY_NUMBER),
    Call("pairs.show", kind="policy", key=s.POLICY_NUMBER),
    Call("pairs.release", pair=s.AMBIGUOUS, check_only=True),
    Call("patients.find", text=s.POLICY_NUMBER),
    Call("patients.show", pair=s.POLICY, values=True),
    Call("patients.read", pair=s.POLICY),
    Call("pause", None, [response("pause", paused=True)], paused=False),
    Call("person.act", id=s.ERASURE),
    Call("person.erase", policy=s.policy_number(1)),
    Call("report.of_record", pair=s.RECORD),
    Call("report.file", pair=s.RECORD),
    Call("report.decide", id=response("report.file", "id", pair=s.RECORD), confirmed=False, reply="checked"),
    *(Call(f"runs.{name}", what="audit", id=s.AUDIT) for name in ("show", "report", "sign")),
    *(Call(f"findings.{name}", ids=["0" * 20]) for name in ("review", "repair")),
    Call("runs.values", what="audit", id=s.AUDIT, number=0),
    Call("runs.ask", what="audit", kind="organization"),
    Call("system.try", side="emias", kind="policy"),
    *(Call(f"tasks.{name}", task=s.TASK, clinic=None) for name in ("show", "refs")),
    *(Call(f"tasks.{name}", task=s.TASK, recipient=s.RECIPIENT) for name in ("letter", "write_letter")),
    Call("tasks.update", task=s.TASK, note="called"),
    Call("tasks.accept", pairs=[s.FOREIGN], reason="checked"),
    Call("reviews.decide", versions=s.doubted_result, act="release"),
    Call("tasks.reopen", pair=s.FOREIGN),
    Call("user.add", name="viewer", role="viewer", password=PASSWORD),
    Call("user.passwd", name="security", password=PASSWORD),
    Call("user.forget-code", name="security"),
    Call("user.role", name="security", role="auditor"),
    Call("user.disable", name="security"),
    # Each kind has its own case, because a case is canceled after some batches.
    *(
        Call(f"audit {scope} {kind}", Phase.FULL_READS, scope=scope, kind=kind)
        for scope in ("full", "nightly", "sliced")
        for kind in _LARGE_KINDS
    ),
    Call("audit after a restore of EMIAS", Phase.FULL_READS, kind=PILOT_KIND, emias_restored_to=_YESTERDAY),
    Call("sync", Phase.FULL_READS),
    Call("migrate dry run", Phase.FULL_READS, kind=PILOT_KIND, dry_run=True),
    Call("migrate", Phase.FULL_READS, kind=PILOT_KIND),
    Call("clinics.proposals", Phase.CHANGES, [response("clinics.connect", actor="senior", **_OTHERS)]),
    Call("clinics.reject", None, [response("clinics.connect", actor="senior", **_OTHERS)], **_OTHERS),
    _connection("one", s.CLINIC),
    _connection("others", "others"),
    Call("clinics.disconnect", Phase.REWRITES, clinics=["others"]),
    Call("mapping.drift.end", Phase.REWRITES, ids=[s.schema_change]),
    Call("stage.set", Phase.REWRITES, kind=PILOT_KIND, stage="shadow"),
    Call(
        "stage.approve",
        Phase.REWRITES,
        [
            response("stage.set", kind="vaccination", stage="shadow"),
            response("stage.cancel", kind="vaccination", actor="senior"),
        ],
        kind="vaccination",
    ),
    Call(
        "stage.cancel",
        Phase.REWRITES,
        [response("stage.set", kind="policy", stage="double-entry")],
        kind="policy",
    ),
    Call(
        "stage.restart",
        Phase.REWRITES,
        [response("stage.set", kind="policy", stage="double-entry")],
        kind="policy",
    ),
    Call(
        "channel.forget",
        Phase.REWRITES,
        [response("stage.set", kind=PILOT_KIND, stage="stopped")],
        kind=PILOT_KIND,
    ),
    Call("key.rotate", Phase.REWRITES),
)
FILTERS: Final = {
    "kind": PILOT_KIND,
    "clinic": s.CLINIC,
    "organization": s.CLINIC,
    "patient": s.POLICY,
    "assigned_to": "senior",
    "actor": "senior",
    "act": "link.revoke",
    "by_people": True,
}
"""A read also runs with each of these arguments that it accepts."""


def calls() -> Iterator[Call]:
    listed = {call.operation for call in CALLS}
    for call in (*(Call(name) for name in REQUESTS if name not in listed), *CALLS):
        yield call
        unused = set(call.request.__struct_fields__) - call.arguments.keys()
        for name in sorted(unused & FILTERS.keys()) if call.phase is Phase.READS else ():
            yield Call(f"{call.title} by {name}", None, call.after, **call.arguments, **{name: FILTERS[name]})


def cases(city: Installation) -> Iterator[Case]:
    for call in calls():
        run = partial(city.operate, call.operation)
        yield Case(f"operation {call.title}", call.phase, run, partial(call.prepare, city))
