"""How rows name a record: by person and subject for those who may see values, else by its masked key.

Beside the name stands who has the record in hand.
"""

from __future__ import annotations

from collections.abc import Iterable

from medmost.auth.roles import Right
from medmost.features.assignments.schemas import Assignment, ListAssignments
from medmost.features.pairs.schemas import NamePairs
from medmost.features.stages.schemas import SetPause, ShowStages
from medmost.features.status.schemas import ShowMark
from medmost.i18n.formatting import in_words
from medmost.web.filters import PLACES
from medmost.web.guards import Asked, page_language, signed_in
from medmost.web.ports import ConsolePorts


async def record_names(request: Asked, ports: ConsolePorts, pairs: Iterable[int]) -> dict[int, str]:
    """Returns pair -> «Владимова М. А. · хирург, 20.08.2026 16:15»; nothing where values are hidden."""
    user, ids, lang = signed_in(request), sorted(set(pairs)), page_language(request)
    if user is None or not user.may(Right.VALUES) or not ids:
        return {}
    return {
        name.pair: " · ".join(
            part for part in (name.person, ", ".join(in_words(text, {}, lang) for text in name.about)) if part
        )
        for name in await ports.run(NamePairs(ids))
    }


async def assignments_of(ports: ConsolePorts) -> dict[int, Assignment]:
    """Returns who has which record in hand, by pair."""
    return {one.pair: one for one in await ports.run(ListAssignments())}


async def mark_of(ports: ConsolePorts, of: str, pair: int | str = "") -> str:
    """What a page was like when it was made: of a list (conflicts, waiting, dead) or of one record."""
    return await ports.run(ShowMark(of, pair))


async def kinds_of(ports: ConsolePorts) -> list[str]:
    stages = await ports.run(ShowStages())
    return list(stages)


async def pause_as_asked(request: Asked, ports: ConsolePorts, of: str | None) -> str:
    """Pauses a kind or a system as the form says, or lets it go on; the word for what was done."""
    form = await request.form()
    paused, minutes = form.get("act") == "pause", str(form.get("minutes", ""))
    pause = SetPause(paused=paused, kind=of, reason=str(form.get("reason", "")))
    if paused and minutes.strip():
        known = minutes.isascii() and minutes.isdigit() and len(minutes) < PLACES
        pause.minutes = int(minutes) if known else 0  # refused: a pause must not last longer than was meant
    await ports.run(pause)
    return "paused" if paused else "resumed"
