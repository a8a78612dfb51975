"""A record's history describes only that record, although a journal entry covers a whole batch."""

from typing import Any

import pytest

from medmost.dispatch import run
from medmost.domain.states import SendResult
from medmost.features.records.pairs.schemas import ShowCard, ShowPairs
from medmost.i18n.journal_entries import HistoryStep, record_history
from medmost.i18n.journal_labels import WRITE_RESULT_LABELS
from medmost.store.history import journal
from support.memory.clinic import Clinic
from support.memory.tasks import NORTH, both_databases, clinic, deliver

__all__ = ["clinic"]

ONE = {"1": "behind g1 e2"}
TWO = ONE | {"2": "level g1 e1"}
OK = "gosuslugi create ok"
FAILED = "gosuslugi put wait"
UNKNOWN = "Responses for several records; the journal does not name this record's result"


def steps_of(*entries: dict[str, Any]) -> list[HistoryStep]:
    return record_history([{"at": 1.0} | entry for entry in entries], 1, "en")[::-1]


async def test_records_of_one_batch_have_their_own_outcomes(clinic: Clinic) -> None:
    for ref in ("a", "b"):
        await deliver(clinic, ref, NORTH)
    clinic.env.gosuslugi.drop_requests(1)
    for ref in ("a", "b"):
        clinic.env.emias.edit("result", ref, conclusion=f"Новое {ref}")
    await clinic.sync()
    latest = []
    for ref in ("a", "b"):
        (card,) = await run(clinic.app, ShowPairs(ref))
        (batch,) = (index for index, entry in enumerate(card.story) if len(entry.get("answers", ())) == 2)
        step = record_history(card.story[: batch + 1], card.pair, "en")[0]
        latest.append((step.what, step.tone, bool(step.correlation_id)))
    assert latest == [
        ("Gosuslugi: change, failed, will retry", "failed", True),
        ("Gosuslugi: change, accepted", "delivered", True),
    ]


@pytest.mark.parametrize(
    ("entry", "expected"),
    [
        ({"answers": {FAILED: 1}, "pairs": ONE}, "Gosuslugi: change, failed, will retry"),
        ({"answers": {FAILED: 2}, "pairs": TWO}, "Gosuslugi: change, failed, will retry"),
        (
            {"answers": {"gosuslugi put seen": 1}, "pairs": ONE},
            "Gosuslugi: change, checked by reading the record",
        ),
        ({"answers": {OK: 1, FAILED: 1}, "pairs": TWO}, UNKNOWN),
        ({"answers": {OK: 1}, "pairs": TWO}, UNKNOWN),
        (
            {"answers": {OK: 1}, "pairs": TWO, "requests": {"2": OK}},
            "Affected by the response for another record",
        ),
        ({"claimed": 2, "pairs": TWO}, "Being sent to Gosuslugi"),
        ({"claimed": 0, "pairs": ONE}, "Checked before sending, not sent"),
        ({"claimed": 1, "pairs": TWO, "requests": {"2": "claimed"}}, "Checked before sending, not sent"),
        (
            {"claimed": 1, "pairs": TWO},
            "Several records were checked; the journal does not say whether this one was sent",
        ),
    ],
)
def test_step_claims_only_what_its_entry_proves(entry: dict[str, Any], expected: str) -> None:
    (step,) = steps_of({"act": "claim" if "claimed" in entry else "answer", "side": "gosuslugi"} | entry)
    assert (step.what, step.tone) == (expected, "failed" if "failed" in expected else "")


def test_correlation_id_of_another_record_is_omitted() -> None:
    batch = {"act": "answer", "answers": {OK: 1, FAILED: 1}, "pairs": TWO}
    steps = steps_of(
        {"act": "poll.changes", "pairs": TWO, "correlation": "own"},
        batch | {"correlation": "own"},
        batch | {"correlation": "other"},
        batch | {"ways": {"1": "listed", "2": "other"}},
    )
    assert [step.correlation_id for step in steps] == ["own", "own", "", "listed"]


def test_incident_of_a_batch_is_not_attributed_to_the_record() -> None:
    entry = {"act": "poll.changes", "incident": "MM-X emias"}
    alone, shared = steps_of(entry | {"pairs": ONE}, entry | {"pairs": TWO, "links": [7]})
    assert alone.more == [("code", "MM-X emias")]
    assert shared.more == [("code for this or another record of the same step", "MM-X emias")]


def test_every_result_has_a_label() -> None:
    assert set(WRITE_RESULT_LABELS["en"]) == set(SendResult)


@both_databases
async def test_long_history_ends_with_the_latest_step(clinic: Clinic) -> None:
    await deliver(clinic, "a", NORTH)
    (card,) = await run(clinic.app, ShowPairs("a"))

    def retry_for_days(tx: Any) -> None:
        for number in range(201):
            journal.append(tx, "main", clinic.clock.at + 1, {"act": "read", "number": number}, [card.pair])

    await clinic.env.database.write(retry_for_days)
    story = (await run(clinic.app, ShowCard(card.pair))).story
    assert [entry["number"] for entry in story] == list(range(1, 201))
