"""The statuses of requests: what clerks and citizens do, and what must then hold.

The checks read the systems' own documents, and share no code with medmost.
"""

import random
from collections import Counter
from datetime import datetime, timedelta, timezone

from simulation.system_model import Doc, Effect

MOSCOW = timezone(timedelta(hours=3))
DECISIONS = (3, 4)
CANCELING = 9
CLERK_EVENTS = {"added": 4, "decided": 2, "edited": 2, "deleted": 2, "equal time": 1, "only a date": 1}


def rows(side: str, doc: Doc) -> list[Doc]:
    """Return the history rows of a request."""
    history: list[Doc] = doc["order"]["statuses"] if side == "gosuslugi" else doc.get("history", [])
    return history


def current_row(side: str, doc: Doc) -> Doc:
    """Return the row that a system names as current."""
    if side == "gosuslugi":
        return next(row for row in rows(side, doc) if row["id"] == doc["order"]["currentStatusHistoryId"])
    header = (doc["statusId"], doc["statusAt"])
    return next(row for row in reversed(rows(side, doc)) if (row["statusId"], row["at"]) == header)


def with_portal_row(doc: Doc, row: Doc) -> Doc:
    """Return an order with a new row. The portal shows the row with the latest date."""
    statuses = [*rows("gosuslugi", doc), row]
    latest = max(reversed(statuses), key=lambda row: datetime.fromisoformat(row["date"]))
    return {**doc, "order": {**doc["order"], "statuses": statuses, "currentStatusHistoryId": latest["id"]}}


# ---------------------------------------------------------------- events
def change_status(side: str, doc: Doc, number: int, now: float, *, ends: bool) -> tuple[str, Doc] | None:
    """Return an event's name and the changed request, or None if the citizen can no longer act.

    `number` is unique, and selects the event. With `ends`, the clerk decides or the citizen cancels.
    """
    rng = random.Random(number)
    at = datetime.fromtimestamp(int(now), MOSCOW).isoformat()
    text = {"title": f"шаг {number}", "comment": f"пояснение {number}"}
    current = current_row(side, doc)
    if side == "gosuslugi":
        if current["statusId"] in (*DECISIONS, CANCELING):
            return None
        # The portal's own rows stay in order even if its clock is set back.
        at = max(at, *(row["date"] for row in rows(side, doc) if not row.get("originRowId")))
        status = CANCELING if ends or rng.random() < 0.2 else 17
        row = text | {"id": 7_000_000 + number, "statusId": status, "date": at}
        return "canceled" if status == CANCELING else "resubmitted", with_portal_row(doc, row)
    [event] = ["decided"] if ends else rng.choices(list(CLERK_EVENTS), list(CLERK_EVENTS.values()))
    history = rows(side, doc)
    if event in ("edited", "deleted") and not current.get("originRowId"):
        history = [row for row in history if row is not current]
        if event == "edited":
            history.append(current | text | {"statusId": rng.choice((current["statusId"], *DECISIONS))})
    else:
        event = "added" if event in ("edited", "deleted") else event
        at = {"equal time": current["at"], "only a date": f"{at[:11]}00:00:00+03:00"}.get(event, at)
        status = rng.choice(DECISIONS if event == "decided" else (6, 7, 15))
        history = [*history, text | {"id": f"e{number}", "statusId": status, "at": at}]
    last = history[-1]
    header = {"statusId": last["statusId"], "statusName": last["title"], "statusAt": last["at"]}
    return event, {**doc, **header, "final": last["statusId"] in DECISIONS, "history": history}


# ---------------------------------------------------------------- checks
def _statement(row: Doc) -> tuple[int, str]:
    return row["statusId"], row.get("comment") or ""


def _is_repetition(row: Doc) -> bool:
    return "@" in (row.get("originRowId") or "")


def check_write(effect: Effect) -> list[str]:
    """Check a write by medmost. It adds a row twice only to correct the portal's current status."""
    side, before, after = effect.side, effect.before, effect.after or {}
    name = f"history of {effect.ref} at {side}"
    origins = Counter(row["originRowId"] for row in rows(side, after) if row.get("originRowId"))
    problems = [f"duplicate: {name} has {origin} more than once" for origin, n in origins.items() if n > 1]
    if before is None or not (added := rows(side, after)[len(rows(side, before)) :]):
        return problems
    was, now = current_row(side, before), current_row(side, after)
    if side == "gosuslugi":
        if _is_repetition(added[-1]) and _statement(added[-1]) == _statement(was):
            problems.append(f"duplicate: {name} repeats the status that it already shows")
    elif was["statusId"] in DECISIONS:
        if now != was:
            problems.append(f"status: {name} has {_statement(now)} instead of the clinic's decision")
    elif added[-1]["statusId"] == CANCELING and now["statusId"] != CANCELING:
        problems.append(f"status: {name} ignores a cancellation")
    return problems


def check_in_sync(name: str, order: Doc, record: Doc) -> list[str]:
    """Check that both systems show one status, and that each has the other's own rows."""
    shown, decided = current_row("gosuslugi", order), current_row("emias", record)
    problems = []
    if _statement(shown) != _statement(decided):
        problems.append(f"status: {name} shows {_statement(shown)}, but the clinic has {_statement(decided)}")
    portal, clinic = rows("gosuslugi", order), rows("emias", record)
    own, clinics_own = ({str(r["id"]) for r in log if not r.get("originRowId")} for log in (portal, clinic))
    sent, received = ({r["originRowId"] for r in log if r.get("originRowId")} for log in (portal, clinic))
    if received != own:
        problems.append(f"out-of-sync: {name}.history differs at emias in {sorted(received ^ own)}")
    # The rows that crossed a cancellation are not sent while it is current.
    if decided["statusId"] != CANCELING and (unsent := clinics_own - sent):
        problems.append(f"out-of-sync: {name}.history lacks {sorted(unsent)} at gosuslugi")
    return problems
