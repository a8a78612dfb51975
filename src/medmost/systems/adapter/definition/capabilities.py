"""The limitations that follow from a system's definition, for `medmost system check` and the docs."""

from __future__ import annotations

from collections.abc import Iterator

from medmost.domain.kinds import BUILTIN_KINDS
from medmost.systems.adapter.definition.language import SystemFile

Texts = tuple[str, str]
"""A message in Russian and English."""


def limits_of(system: SystemFile) -> Iterator[Texts]:
    """Yield a message for each capability that the system is missing, including the consequence."""
    if system.python:
        yield (
            "С системой говорит класс: что она выполняет, показывает только medmost system try.",
            "A class speaks to the system: only `medmost system try` shows which promises it keeps.",
        )
        return
    if omitted := ", ".join(
        kind for kind in BUILTIN_KINDS if system.collections and kind not in system.collections
    ):
        yield (
            f"Система не ведёт типы данных {omitted}: они не читаются и не переносятся ни в одну сторону.",
            (
                f"The system does not keep the data types {omitted}: "
                "they are neither read nor transferred in either direction."
            ),
        )
    if "read" in (system.change.guard, system.delete.guard):
        yield (
            (
                "Система не проверяет условия записи (guard: read): "
                "изменения, которые пользователь сохранит между чтением "
                "и записью, будут перезаписаны."
            ),
            (
                "The system checks no condition of a write (guard: read): "
                "a change that a user saves between the read and "
                "the write is overwritten."
            ),
        )
    if not repeats_creates_safely(system):
        yield (
            (
                "Повторное создание не узнаётся: перед повтором medmost ищет запись. "
                "Если первое создание дойдёт "
                "позже, появится дубль, о нём скажет сверка."
            ),
            (
                "A repeated create is not recognised: medmost looks for the record before it repeats. "
                "If the first one "
                "arrives later, there is a twin, which the audit reports."
            ),
        )
    if system.find.origin is None:
        yield (
            "Поиска по нашей метке нет: запись ищется только по естественному ключу.",
            "There is no search by our mark: a record is sought by its natural key only.",
        )
    if system.find.key is None:
        yield (
            "Поиска по ключу нет: medmost не создаёт в этой системе записей.",
            "There is no search by key: medmost creates no records in this system.",
        )
    elif system.find.key.personal_data_in_url:
        yield (
            "Поиск передаёт персональные данные в адресе: они могут попасть в журналы сервера и прокси.",
            "Searches send personal data in the URL, so it may appear in server and proxy logs.",
        )
    if system.record.version.order == "time":
        yield (
            (
                "Версией служит время изменения: два изменения в один тик часов системы считаются "
                "одним до следующего "
                "изменения или сверки."
            ),
            (
                "The time of the change serves as version: two changes within one tick of the "
                "system's clock count as "
                "one until the next change or audit."
            ),
        )
    if not shows_deletes(system):
        yield (
            "Удалений в системе не видно: они не переносятся, сверка назовёт такую запись недостающей.",
            (
                "The system does not report deletions: they are never transferred, "
                "and the audit lists the record as missing."
            ),
        )
    elif system.tombstones is not None and system.tombstones.version is None:
        yield (
            "У удалений нет версии: запись, вернувшаяся под прежним идентификатором, не замечается.",
            "Deletes have no version: a record that comes back under its old id is not noticed.",
        )
    if system.webhooks is None:
        yield (
            "Вебхуков нет: об изменениях medmost узнаёт при опросе.",
            "There are no webhooks: medmost hears of changes when it polls.",
        )
    if system.environment == "not shown":
        yield (
            "Система не называет свой контур: проверьте адрес сами, прежде чем разрешить запись.",
            "The system does not name its environment: check the address yourself before you allow writes.",
        )


def repeats_creates_safely(system: SystemFile) -> bool:
    """Return whether a create is idempotent because its headers or body contain a key or an origin ID."""
    texts = [*system.create.headers.values(), *map(str, (system.create.body or {}).values())]
    return any("{key}" in text or "{origin}" in text for text in texts)


def shows_deletes(system: SystemFile) -> bool:
    return system.tombstones is not None or system.record.deleted is not None or bool(system.read.gone)
