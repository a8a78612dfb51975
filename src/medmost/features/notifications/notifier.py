"""Takes events, keeps the book, sends what is due.

A notice leaves the book when everybody at its address has it.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Mapping, Sequence
from contextlib import AbstractContextManager
from datetime import datetime, timedelta
from types import MappingProxyType
from typing import Final

import msgspec
import structlog

from medmost.config import Contacts, Person
from medmost.domain.values.maintenance_windows import parse
from medmost.features.notifications.contact_urls import Ways, names_of_addresses, with_addresses
from medmost.features.notifications.destinations import ANYWHERE, Destinations
from medmost.features.notifications.rules import Rules, acknowledged, open_troubles, resumed
from medmost.features.notifications.sender import apprise_send, recipients
from medmost.features.notifications.silences import NOTHING, EnteredPerson, NotifyPreferences, Silence
from medmost.features.notifications.state import Event, Notice, NoticeBook, QueuedNotice
from medmost.features.notifications.texts import write_trial
from medmost.i18n.names import Lang, Titles

STEP: Final = timedelta(minutes=5)
"""How finely the end of a night is looked for: its notices go out within this time after it."""
LONGEST_NIGHT: Final = timedelta(days=1)


def post(
    book: NoticeBook,
    notice: Notice,
    people: Mapping[int, Person],
    night: str,
    silences: Sequence[Silence] = (),
) -> NoticeBook:
    """The book with the notice laid out for everybody whom it concerns.

    Where people have asked for quiet it waits, and need not go out if the trouble is over by then.
    """
    informed = book.told.get(notice.incident, ())
    heard = [number for number, person in people.items() if _hears(person, number, notice, informed)]
    quiet = max((one.until for one in silences if not notice.over and one.covers(notice)), default=None)
    pending = [
        QueuedNotice(
            notice=notice,
            to=(number, at),
            not_before=max(_when(people[number], notice, night), quiet or notice.at),
            waits=_waits(people[number], notice, quiet),
        )
        for number in heard
        for at in range(len(people[number].urls))
    ]
    known = {name: who for name, who in book.told.items() if name != notice.incident}
    if notice.incident and not notice.over:  # those who wait are entered when they are called
        known[notice.incident] = tuple(
            {*informed, *(n for n in heard if not _waits(people[n], notice, quiet))}
        )
    return msgspec.structs.replace(book, outbox=(*book.outbox, *pending), told=known)


def _waits(person: Person, notice: Notice, quiet: datetime | None) -> bool:
    return not notice.over and (bool(person.after) or quiet is not None)


def called(book: NoticeBook, pending: QueuedNotice) -> NoticeBook:
    """The book once this person has been told."""
    incident = pending.notice.incident
    if not pending.waits or incident not in book.told:
        return book
    who = tuple({*book.told[incident], pending.to[0]})
    return msgspec.structs.replace(book, told={**book.told, incident: who})


def still_due(book: NoticeBook) -> NoticeBook:
    """Without what waited for an acknowledgement of a trouble that is over, and who heard of it."""
    outbox = tuple(one for one in book.outbox if not one.waits or _open(book, one.notice.incident))
    informed = {name: who for name, who in book.told.items() if name in book.spells or name in book.digests}
    same = len(outbox) == len(book.outbox) and len(informed) == len(book.told)
    return book if same else msgspec.structs.replace(book, outbox=outbox, told=informed)


def _open(book: NoticeBook, incident: str) -> bool:
    spell = book.spells.get(incident)
    return incident in book.digests if spell is None else not spell.acknowledged and spell.calm_since is None


def _hears(person: Person, number: int, notice: Notice, informed: tuple[int, ...]) -> bool:
    if notice.over:  # whoever heard of the trouble hears of its end, on duty or not
        return number in informed
    wants = person.wants(notice.group, notice.system, notice.kind, critical=notice.critical)
    return wants and person.on_duty((notice.at + timedelta(minutes=person.after)).timestamp())


def _when(person: Person, notice: Notice, night: str) -> datetime:
    at = notice.at if notice.over else notice.at + timedelta(minutes=person.after)
    window = parse(night) if night and not notice.critical else None
    if window is None:
        return at
    morning = at
    while window.holds(morning.timestamp()) and morning - at < LONGEST_NIGHT:
        morning += STEP
    return morning


log = structlog.get_logger("medmost.notify")
Send = Callable[..., Awaitable[bool]]
"""(address, title, body) -> taken.

Where an address names several people, the one meant is the fourth value.
"""
FIRST_RETRY: Final = timedelta(seconds=30)
LONGEST_RETRY: Final = timedelta(minutes=15)
GIVE_UP: Final = timedelta(hours=72)  # as long as a delivery is tried
HEED_EVERY: Final = timedelta(seconds=5)


async def _nothing() -> NotifyPreferences:
    return NOTHING


class Notifier:
    """`load` and `save` keep the book (None at first); `clock` tells aware times.

    Call `tick` about once a second. `asked` tells what people have asked for in the state. Only the process
    that calls `tick` keeps the book; in any other one this shows what the book says now.
    """

    def __init__(
        self,
        contacts: Contacts,
        clock: Callable[[], datetime],
        load: Callable[[], Awaitable[NoticeBook | None]],
        save: Callable[[NoticeBook], Awaitable[None]],
        send: Send = apprise_send,
        *,
        quiet: float = 15,
        lang: Lang = "ru",
        titles: Titles = MappingProxyType({}),
        night: str = "",
        asked: Callable[[], Awaitable[NotifyPreferences]] = _nothing,
        destinations: Destinations = ANYWHERE,
        ways: Ways = MappingProxyType({}),
    ) -> None:
        self._ways = ways
        self._contacts, self._night, self._lang = contacts, night, lang
        self._load_asked, self._asked = asked, NOTHING
        self._heeded: datetime | None = None
        self._keeper = False
        self._clock = clock
        self._load = load
        self._save = save
        self._send = send
        self.destinations = destinations
        self._rules = Rules(quiet=timedelta(seconds=quiet), lang=lang, titles=dict(titles))
        self._book: NoticeBook | None = None
        self._kept: NoticeBook | None = None  # what `save` was last given
        self._changing = asyncio.Lock()
        self._sending = asyncio.Lock()

    async def event(self, event: Event) -> None:
        """Notes an event. Returns at once: sending is left to `tick`."""
        async with self._changing:
            self._keeper = True
            book, notices = self._rules.event(await self._present(), event)
            self._book = self._posted(book, notices)
            if event.kind != "refused":  # thousands may come at once; the next tick keeps their count
                await self._keep()

    async def tick(self) -> None:
        """Lets time pass: announces what has lasted long enough, sends what is due, keeps the book."""
        async with self._changing:
            self._keeper = True
            if self._heeded is None or self._clock() - self._heeded >= HEED_EVERY:
                await self._heed()
            book, notices = self._rules.tick(await self._present(), self._clock())
            self._book = self._posted(book, notices)
            await self._keep()
        async with self._sending:
            addresses = {pending.to for pending in self._book.outbox}
            await asyncio.gather(*(self._serve(to) for to in sorted(addresses)))

    async def heed(self) -> None:
        """Takes into account at once what people have just asked for."""
        async with self._changing:
            await self._heed()
            if self._keeper:
                await self._keep()

    async def _heed(self) -> None:
        self._asked, self._heeded = await self._load_asked(), self._clock()
        book, said = await self._present(), self._asked.acknowledged
        if said is not None and (book.heeded is None or said > book.heeded):
            self._book = msgspec.structs.replace(acknowledged(book, said)[0], heeded=said)

    @property
    def people(self) -> Mapping[int, Person]:
        """Everybody who gets notices: of the configuration by place, then those entered at the console.

        All that leads to them stands among the addresses of Apprise.
        """
        people = dict(enumerate(self._contacts.people)) | self._asked.people
        return {number: with_addresses(person, self._ways) for number, person in people.items()}

    async def unacknowledged(self) -> list[str]:
        """Names of the troubles that nobody has in hand yet."""
        async with self._changing:
            await self._heed()
            return acknowledged(self._book or NoticeBook())[1]

    async def open_troubles(self) -> list[dict[str, object]]:
        """What was told of and is not over (`rules.open_troubles`)."""
        async with self._changing:
            await self._heed()
            return open_troubles(self._book or NoticeBook())

    async def trial(self) -> list[dict[str, object]]:
        """One test notice to every address at once; which of them took it.

        Addresses are told by their scheme only.
        """
        notice = write_trial(self._clock(), self._lang)
        found: list[dict[str, object]] = []
        await self.heed()
        for number, person in self.people.items():
            for at, channel in enumerate(names_of_addresses(person)):
                pending = QueuedNotice(notice=notice, to=(number, at), not_before=notice.at)
                names = await self._recipients((number, at))
                taken = all([await self._try(pending, name) for name in names])
                found.append({"name": person.name, "channel": channel, "taken": taken})
        return found

    async def _present(self) -> NoticeBook:
        if self._book is None or not self._keeper:
            self._book = self._kept = resumed(await self._load() or NoticeBook())
        return self._book

    async def _keep(self) -> None:
        if self._book is not None and self._book is not self._kept:
            await self._save(self._book)
            self._kept = self._book

    def _posted(self, book: NoticeBook, notices: list[Notice]) -> NoticeBook:
        for notice in notices:
            log.warning("notice", code=notice.code, title=notice.title)
            book = post(book, notice, self.people, self._night, self._asked.silences)
        return still_due(book)

    async def _serve(self, to: tuple[int, int]) -> None:
        """Sends what one address waits for, to each of its recipients alone and in order.

        Whoever misses a notice gets no later one about the same trouble before it: an all-clear never
        overtakes its outage. Notices of other troubles go out, and so does everything to the other
        recipients.
        """
        names = await self._recipients(to)
        behind, failing = set[tuple[str, str]](), set[str]()
        for waiting in [p for p in (await self._present()).outbox if p.to == to]:
            pending, incident = waiting, waiting.notice.incident
            if pending.not_before <= self._clock():
                turn = [name for name in names if name not in failing and (incident, name) not in behind]
                if not set(names) - set(pending.taken_by):  # who lacked it is no longer named in the address
                    await self._replace(pending, None)
                pending, failed = await self._hand_out(pending, turn, names)
                failing |= failed
            if incident:
                behind |= {(incident, name) for name in names if name not in pending.taken_by}

    async def _hand_out(
        self, pending: QueuedNotice, turn: list[str], names: tuple[str, ...]
    ) -> tuple[QueuedNotice, set[str]]:
        """Sends one notice to those whose turn it is and keeps the book after each.

        Returns who did not take it.
        """
        failed = set[str]()
        for name in turn:
            if name in pending.taken_by:
                continue
            if await self._try(pending, name):
                taken = msgspec.structs.replace(pending, taken_by=(*pending.taken_by, name))
                await self._replace(pending, taken if set(names) - set(taken.taken_by) else None, taken=True)
                pending = taken
            else:
                failed.add(name)
        if failed:
            later = self._later(pending)
            await self._replace(pending, later)
            pending = later or pending
        return pending, failed

    async def _replace(self, pending: QueuedNotice, by: QueuedNotice | None, *, taken: bool = False) -> None:
        async with self._changing:
            book = await self._present()
            outbox = [by if one is pending else one for one in book.outbox]
            book = msgspec.structs.replace(book, outbox=tuple(one for one in outbox if one is not None))
            self._book = called(book, pending) if taken else book
            await self._keep()

    async def _recipients(self, to: tuple[int, int]) -> tuple[str, ...]:
        person = self.people.get(to[0])
        known = person is not None and to[1] < len(person.urls)
        return await asyncio.to_thread(recipients, person.urls[to[1]]) if person and known else ("",)

    async def _try(self, pending: QueuedNotice, recipient: str) -> bool:
        number, at = pending.to
        person = self.people.get(number)
        if person is None or at >= len(person.urls):
            log.warning("notice dropped: its address is no longer configured", code=pending.notice.code)
            return True
        url = person.urls[at]
        body = pending.notice.body
        if self._contacts.support:
            body += f"\n\n{self._contacts.support}"
        try:
            with self._watched(person):
                taken = await self._send(url, pending.notice.title, body, *([recipient] if recipient else []))
            if taken:
                return True
            why = "not taken"
        except (
            Exception
        ) as error:  # a channel is foreign code: whatever it raises, the notice waits for the next try
            why = type(error).__name__
        channel, tries = url.partition("://")[0], pending.attempts + 1
        log.warning("notice not delivered", code=pending.notice.code, channel=channel, tries=tries, why=why)
        return False

    def _watched(self, person: Person) -> AbstractContextManager[None]:
        """Keeps what is sent within away from hosts that the settings do not allow."""
        if isinstance(person, EnteredPerson):
            return self.destinations.watch(entered=True, unchecked=not person.checked)
        return self.destinations.watch(entered=False)

    def _later(self, pending: QueuedNotice) -> QueuedNotice | None:
        now = self._clock()
        if now - pending.notice.at >= GIVE_UP:
            log.error("notice given up", code=pending.notice.code, title=pending.notice.title)
            return None
        wait = min(FIRST_RETRY * 2 ** min(pending.attempts, 10), LONGEST_RETRY)
        return msgspec.structs.replace(pending, attempts=pending.attempts + 1, not_before=now + wait)
