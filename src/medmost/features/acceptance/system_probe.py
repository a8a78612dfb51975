"""Proves what a system promises with one test record: it is made, found, listed, changed and deleted again.

Servers may smile and ignore: an unknown search parameter, a condition, a time since when. Each step shows one
such promise by what the system does, not by what it answers.
"""

from __future__ import annotations

import asyncio
import secrets
from collections.abc import Awaitable, Callable
from datetime import UTC, datetime, timedelta
from typing import Any, Final

from medmost.domain.errors import MedmostError, Refused, Stale
from medmost.domain.record import Fields, Observation
from medmost.features.acceptance.sample_records import CHANGES, TestRecords
from medmost.features.acceptance.schemas import Step
from medmost.mapping.compiler import KindMapping
from medmost.systems.adapter.definition.capabilities import repeats_creates_safely, shows_deletes
from medmost.systems.adapter.definition.language import SystemFile
from medmost.systems.contract import Cursor, System, Write
from medmost.systems.fhir.system import FhirSystem

MOST_PAGES: Final = 50
FEW: Final = 3
"""Records a page, for a list whose pages are tried: few systems hold more than a usual page."""
FIRST_PAGES: Final = 4
"""So many of them show whether one page follows the other."""
OVERLAP: Final = timedelta(minutes=2)
"""So much earlier than the step a pass begins: clocks differ."""
OLD: Final = timedelta(hours=6)
"""A pass that shows records this much older than asked for ignores since when it was asked."""


class SystemTrial:
    """Tries one kind at one system. `steps` grows while it runs; the test record is removed in any case."""

    def __init__(
        self,
        system: System,
        mapping: KindMapping,
        *,
        file: SystemFile | None = None,
        in_small_pages: System | None = None,
        now: datetime | None = None,
    ) -> None:
        """`file` tells which promises the system makes at all; without it, every one.

        `in_small_pages`: the same system, asked for `FEW` records a page.
        """
        self.steps: list[Step] = []
        self._system, self._mapping, self._kind = system, mapping, mapping.kind.name
        self._in_small_pages = in_small_pages or system
        self._file = file
        self._tag = secrets.token_hex(4)
        self._began = (now or datetime.now(UTC)) - OVERLAP
        records = TestRecords(self._tag, now or datetime.now(UTC))
        self._fields = _fields_of(self._kind, records, mapping)

    async def read_only(self) -> None:
        """Tries what needs no record of ours."""
        health = await self._system.probe()
        trouble = health.trouble
        said = _why(trouble)
        self._note(
            "отвечает и называет своё время",
            "answers and tells its time",
            health.reachable and not trouble,
            said,
        )
        if trouble is not None or not health.reachable:
            return
        await self._lists(None, "список изменений читается", "the list of changes can be read")
        await self._pages_follow()
        await self._key_filters()

    async def whole(self) -> None:
        """Tries everything, with a record that is deleted again."""
        await self.read_only()
        if not all(step.kept for step in self.steps):
            return
        made = await self._made()
        if made is None:
            return
        try:
            made = await self._found(made)
            made = await self._changed(made)
            await self._deleted(made)
        finally:
            await self._remove(made.ref)

    async def _made(self) -> Observation | None:
        system, side = self._system, self._system.side
        doc = self._mapping.write(side, self._fields, None)
        origin = f"medmost-try-{self._tag}"
        write = Write(
            kind=self._kind, ref=None, doc=doc, base=None, expected=-1, key=f"try-{self._tag}", origin=origin
        )
        made = await self._attempt(
            "запись создаётся", "a record can be made", lambda: system.write(write), _is_record
        )
        if not isinstance(made, Observation):
            return None
        again = await self._attempt(
            "повторное создание даёт ту же запись",
            "made again it is the same record",
            lambda: system.write(write),
            lambda answer: isinstance(answer, Observation) and answer.ref == made.ref,
            promised=self._file is None or repeats_creates_safely(self._file),
        )
        if isinstance(again, Observation) and again.ref != made.ref:
            await self._remove(again.ref)
        return made

    async def _found(self, made: Observation) -> Observation:
        system, side = self._system, self._system.side
        await self._attempt(
            "метки, которой никому не давали, ни у кого нет",
            "nobody has a mark that was never given",
            lambda: system.find(self._kind, origin=f"medmost-never-{self._tag}"),
            lambda rows: rows == [],
        )

        def is_the_record(rows: Any) -> bool:
            return isinstance(rows, list) and [row.ref for row in rows] == [made.ref]

        if made.origin is not None:
            await self._attempt(
                "находится по нашей метке",
                "is found by our mark",
                lambda: system.find(self._kind, origin=made.origin),
                is_the_record,
                promised=self._file is None or self._file.find.origin is not None,
            )
        key = {name: self._fields.get(name) for name in self._mapping.kind.key}
        natural = self._mapping.write(side, key, None)
        key_search = self._file.find.key if self._file is not None else None
        await self._attempt(
            "находится по ключу",
            "is found by its key",
            lambda: system.find(self._kind, natural=natural),
            is_the_record,
            promised=self._file is None or (key_search is not None and key_search.finds(self._kind)),
        )
        wanted = self._mapping.read(side, self._mapping.write(side, self._fields, None)).fields
        read = await self._attempt(
            "читается так, как записана",
            "reads as it was written",
            lambda: system.read(self._kind, made.ref),
            lambda shown: _is_record(shown) and self._mapping.read(side, shown.doc).fields == wanted,
        )
        await self._lists(
            made.ref,
            "видна в списке изменений, в котором по три записи на странице",
            "the list of changes shows it, with three records a page",
            system=self._in_small_pages,
            since=made.stamp,
        )
        return read if isinstance(read, Observation) else made

    async def _changed(self, made: Observation) -> Observation:
        change = next(
            (
                {name: value}
                for name, value in CHANGES.get(self._kind, {}).items()
                if self._fields.get(name) != value
            ),
            None,
        )
        if change is None:
            return made
        await self._next_tick(made)
        system = self._system
        changed = await self._attempt(
            "изменение меняет версию",
            "a change gives it a newer version",
            lambda: self._put(made, change, "change"),
            lambda answer: isinstance(answer, Observation) and answer.version > made.version,
        )
        if not isinstance(changed, Observation) or changed.version <= made.version:
            return made
        await self._attempt(
            "изменение поверх старой версии отклоняется",
            "a change onto an old version is refused",
            # The FHIR connector compares versions itself, which would hide a server that does not.
            lambda: (
                system.update_unchecked(made)
                if isinstance(system, FhirSystem)
                else self._put(made, change, "late")
            ),
            lambda answer: isinstance(answer, Stale),
        )
        await self._lists(
            made.ref, "изменение видно в списке", "the list shows the change", version=changed.version
        )
        return changed

    async def _next_tick(self, made: Observation) -> None:
        """Waits where times serve as versions: two changes within one tick would have the same."""
        record = self._file.record if self._file is not None else None
        if record is not None and record.version.order == "time" and made.stamp is not None:
            to_the_minute = record.changed.form == "time DD.MM.YYYY HH:MM"
            if made.stamp.microsecond == 0:
                await asyncio.sleep(60.0 if to_the_minute else 1.0)

    async def _deleted(self, made: Observation) -> None:
        system = self._system
        now = await system.read(self._kind, made.ref)
        if now is None:
            return
        old = now.version - 1 if now.version > 0 else now.version + 1
        await self._attempt(
            "удаление поверх старой версии отклоняется",
            "a delete onto an old version is refused",
            lambda: system.delete(self._kind, made.ref, old, f"early-{self._tag}"),
            lambda answer: isinstance(answer, Stale),
        )
        await self._attempt(
            "запись удаляется",
            "it can be deleted",
            lambda: system.delete(self._kind, made.ref, now.version, f"delete-{self._tag}"),
            lambda answer: isinstance(answer, Observation) and answer.gone,
        )
        await self._attempt(
            "удалённая запись читается как удалённая",
            "reads as deleted afterwards",
            lambda: system.read(self._kind, made.ref),
            lambda shown: shown is None or (isinstance(shown, Observation) and shown.gone),
        )
        promised = self._file is None or shows_deletes(self._file)
        await self._lists(
            made.ref, "удаление видно в списке", "the list shows the delete", gone=True, promised=promised
        )

    async def _put(self, onto: Observation, change: Fields, name: str) -> Any:
        doc = self._mapping.write(self._system.side, change, onto.doc)
        write = Write(
            kind=self._kind,
            ref=onto.ref,
            doc=doc,
            base=onto.doc,
            expected=onto.version,
            key=f"{name}-{self._tag}",
            origin=None,
        )
        return await self._system.write(write)

    async def _lists(
        self,
        ref: str | None,
        ru: str,
        en: str,
        *,
        version: int = -1,
        gone: bool = False,
        promised: bool = True,
        system: System | None = None,
        since: datetime | None = None,
    ) -> None:
        """Reads what has changed since then, or since the trial began, and looks for the record there."""
        system = system or self._system
        position: Cursor = system.position_at(since or self._began)
        shown, pages = False, 0
        try:
            async for page in system.changes(self._kind, position):
                pages += 1
                for one in page.observations:
                    if one.stamp is not None and one.stamp < self._began - OLD:
                        why = (
                            "список не учитывает, с какого времени его просят",
                            "the list ignores since when it is asked",
                        )
                        self._note(ru, en, False, why)
                        return
                    shown |= one.ref == ref and one.version >= version and (one.gone or not gone)
                if shown or ref is None or pages == MOST_PAGES:
                    break
        except MedmostError as error:
            self._note(ru, en, False, _why(error))
            return
        self._note(ru, en, shown or ref is None, (f"страниц: {pages}", f"{pages} pages"), promised=promised)

    async def _pages_follow(self) -> None:
        """Reads the first small pages of the whole list, which have to bring new records.

        One may bring none: the last one, or one that is read again because a record before it has changed.
        """
        ru, en = "страницы списка идут одна за другой", "the pages of a list follow one another"
        seen, pages, idle = set[tuple[str, int]](), 0, 0
        boundary: Observation | None = None
        total: int | None = None
        try:
            async for page in self._in_small_pages.changes(self._kind, None):
                pages += 1
                total = total or page.total
                boundary = boundary or next((row for row in reversed(page.observations) if row.stamp), None)
                records = {(one.ref, one.version) for one in page.observations}
                idle += records <= seen
                if idle > 1:
                    why = (
                        f"страница {pages} повторяет предыдущие",
                        f"page {pages} repeats those before it",
                    )
                    self._note(ru, en, False, why)
                    return
                seen |= records
                if pages == FIRST_PAGES:
                    total = None  # the rest of the list is not read
                    break
            is_repeated = boundary is None or await self._is_listed_again(boundary)
        except MedmostError as error:
            self._note(ru, en, False, _why(error))
            return
        if not is_repeated:
            why = (
                "запрос со времени последней записи страницы не возвращает её: проверьте формат {since}",
                "a request from the time of a page's last record omits it: check the {since} format",
            )
            self._note(ru, en, False, why)
            return
        why = (f"прочитано {len(seen)} записей из {total}", f"only {len(seen)} of {total} records were read")
        self._note(ru, en, len(seen) >= (total or 0), why)

    async def _is_listed_again(self, record: Observation) -> bool:
        """Return whether a list that starts at a record's own timestamp contains that record."""
        assert record.stamp is not None
        pages = 0
        async for page in self._system.changes(self._kind, self._system.position_at(record.stamp)):
            pages += 1
            if pages == MOST_PAGES or any(row.ref == record.ref for row in page.observations):
                return True
        return False

    async def _key_filters(self) -> None:
        """Search for a fictional key. A server that ignores the parameter returns other records."""
        key = self._file.find.key if self._file is not None else None
        if key is None or not key.finds(self._kind):
            return
        values = {name: self._fields.get(name) for name in self._mapping.kind.key}
        natural = self._mapping.write(self._system.side, values, None)
        await self._attempt(
            "поиск по вымышленному ключу ничего не находит",
            "a search for a fictional key finds nothing",
            lambda: self._system.find(self._kind, natural=natural),
            lambda rows: rows == [],
        )

    async def _attempt(
        self,
        ru: str,
        en: str,
        call: Callable[[], Awaitable[Any]],
        good: Callable[[Any], bool],
        *,
        promised: bool = True,
    ) -> Any:
        """Makes a call and judges its answer; an error is an answer, too."""
        try:
            answer: Any = await call()
        except MedmostError as error:
            answer = error
        kept = good(answer)
        self._note(ru, en, kept, _why(answer), promised=promised)
        return answer

    async def _remove(self, ref: str) -> None:
        """Deletes a test record, whatever version it has by now."""
        for _ in range(3):
            try:
                now = await self._system.read(self._kind, ref)
                if now is None or now.gone:
                    return
                await self._system.delete(self._kind, ref, now.version, f"remove-{secrets.token_hex(4)}")
            except MedmostError:
                await asyncio.sleep(0.5)

    def _note(
        self, ru: str, en: str, kept: bool, why: tuple[str, str] = ("", ""), *, promised: bool = True
    ) -> None:
        """Keeps a step; `why` it was not kept, in Russian and in English."""
        why_ru, why_en = ("", "") if kept else why
        self.steps.append(Step(ru, en, kept, why_en, promised, why_ru))


def _why(answer: Any) -> tuple[str, str]:
    """Returns what an error says in both languages, a refusal with the system's own sentence."""
    if not isinstance(answer, MedmostError):
        return "", ""
    ru, en = answer.text("ru"), answer.text("en")
    if isinstance(answer, Refused) and answer.reason:
        ru, en = f"{ru}: {answer.reason}", f"{en}: {answer.reason}"
    if isinstance(answer, Refused) and answer.means == "unknown_parent":
        ru += "; вымышленная запись называет другие, которых нет; такой нет у --kind policy"
        en += "; a fictitious record names others that are not there, one of --kind policy names none"
    return ru, en


def _is_record(answer: Any) -> bool:
    return isinstance(answer, Observation) and not answer.gone


def _fields_of(kind: str, records: TestRecords, mapping: KindMapping) -> Fields:
    """Returns the fields of a fictitious record that nobody has yet.

    A kind that only this installation has gives the examples of its file.
    """
    made: dict[str, Callable[[], Fields]] = {
        # no other record has to be there
        "policy": lambda: records.policy(records.patient) | {"clinic_oid": None},
        "organization": records.organization,
        "schedule": records.schedule,
        "slot": lambda: records.slot(1),
        "visit": lambda: records.visit(records.patient, 1),
        "result": records.result,
        "vaccination": records.vaccination,
    }
    if kind in made:
        return made[kind]()
    return (
        {rule.name: rule.example for rule in mapping.rule.fields} if isinstance(mapping, KindMapping) else {}
    )
