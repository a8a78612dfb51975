"""Why a delivery waits: every reason, with the sentence that people read.

The state keeps the reason as text. One that names another record has its number behind a colon: `parent:17`.
"""

from __future__ import annotations

from typing import Final

from medmost.domain.states import Explained


class WaitReason(Explained):
    """Why a delivery in state `waiting` is put off."""

    TURN = (
        "turn",
        "другие запросы этого пациента ещё в пути",
        "other requests of this patient are still on their way",
    )
    STAGE = (
        "stage",
        "доля этого этапа ещё не дошла до пациента",
        "the share of this stage does not include the patient yet",
    )
    FIRST_READING = ("unread", "система ещё не прочитана целиком", "the system has not been read through yet")
    PARENT = (
        "parent",
        "сначала должна появиться запись, на которую эта ссылается",
        "the record that it refers to has to be there first",
    )
    HOUR = ("slot", "время приёма ещё занято", "the hour is still taken")
    HELD_FIELD = (
        "drift",
        "поле типа данных удержано, пока система его не показывает",
        "a field is held because the system does not show it",
    )
    UNDO = (
        "undo",
        "решение человека ещё можно отменить",
        "a person's decision can still be taken back",
    )
    UNREACHABLE = ("unreachable", "система не отвечает", "the system does not answer")
    UNANSWERED = (
        "unanswered",
        "ответа нет, и запись ещё не видна",
        "there is no answer, and the record does not show yet",
    )
    ACCEPTED = (
        "accepted",
        "система приняла запрос и ответит позже",
        "the system has accepted the request and will answer later",
    )
    AT_WORK = (
        "at work",
        "система ещё выполняет первый запрос",
        "the system is still at work on the first request",
    )
    LATE = (
        "lease",
        "ответ пришёл слишком поздно, состояние проверяется",
        "the answer came too late: what has become of it is checked",
    )
    OTHER = ("other", "система показала другую запись", "the system showed another record")
    MISSING = (
        "missing",
        "система не знает записи, которую показывала раньше",
        "the system does not know a record that it has shown",
    )
    BOUND = (
        "bound",
        "созданная запись уже принадлежит другой паре",
        "the created record belongs to another pair already",
    )
    UNREADABLE = (
        "unreadable",
        "запись в системе не подходит к соответствию полей",
        "the record there does not fit its field mapping",
    )
    SIGNATURE = ("signature", "документ ждёт подписи", "its document waits for a signature")
    FINAL = (
        "final",
        "запись ещё предварительная или отменена: документа не будет, пока она не готова",
        "the record is preliminary or cancelled: there is no document before it is final",
    )
    REGISTRY = (
        "registry",
        "документ подписан и ждёт РЭМД: не указан его адрес или нет ответа о прошлой версии",
        (
            "its document is signed and waits for РЭМД, which has no address or no answer yet about "
            "the version before"
        ),
    )
    ORGANIZATION = (
        "organization",
        "РЭМД не принимает документы этой организации: остальные ждут, пока он их не примет",
        "РЭМД takes no documents of this organisation: the others wait until it does",
    )
    TWIN = ("twin", "в системе есть другая запись с тем же ключом", "another record there has the same key")


OF_DOCUMENTS: Final = (
    WaitReason.SIGNATURE,
    WaitReason.FINAL,
    WaitReason.REGISTRY,
    WaitReason.ORGANIZATION,
)
"""What a document waits for, however long. A change of its record, or a signature, ends the wait."""


def explain(reason: str) -> tuple[str, str]:
    """Returns the sentences for a stored reason, Russian and English.

    A reason that an older release has stored stands for itself.
    """
    if reason.startswith("MM-"):
        return f"последняя попытка закончилась ошибкой {reason}", f"the last try ended with {reason}"
    name, _, pair = reason.partition(":")
    if name not in set(WaitReason):
        return reason, reason
    known = WaitReason(name)
    return (f"{known.ru} (пара {pair})", f"{known.en} (pair {pair})") if pair else (known.ru, known.en)
