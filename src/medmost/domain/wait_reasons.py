"""The reasons why a delivery can be waiting, with their user-facing descriptions.

A reason is stored as text. If it refers to another pair, the ID follows a colon, as in `parent:17`.
"""

from __future__ import annotations

from typing import Final

from medmost.domain.states import DescribedEnum


class WaitReason(DescribedEnum):
    """The reason why a delivery in the `waiting` state is deferred."""

    TURN = (
        "turn",
        "другие запросы этого пациента ещё в пути",
        "other requests for this patient are still in flight",
    )
    STAGE = (
        "stage",
        "пациент ещё не входит в долю текущего этапа запуска",
        "the rollout share of this stage does not include the patient yet",
    )
    FIRST_READING = (
        "unread",
        "система ещё не прочитана целиком",
        "the initial read of the system has not finished yet",
    )
    PARENT = (
        "parent",
        "сначала должна появиться запись, на которую эта ссылается",
        "the record that it references must be delivered first",
    )
    HOUR = ("slot", "время приёма ещё занято", "the appointment slot is still taken")
    HELD_FIELD = (
        "drift",
        "передача поля приостановлена, так как система его не возвращает",
        "a field is on hold because the system does not return it",
    )
    UNDO = (
        "undo",
        "решение оператора ещё можно отменить",
        "an operator's decision can still be undone",
    )
    UNREACHABLE = ("unreachable", "система не отвечает", "the system is not responding")
    UNANSWERED = (
        "unanswered",
        "ответа нет, и запись ещё не видна",
        "no response was received, and the record is not visible yet",
    )
    ACCEPTED = (
        "accepted",
        "система приняла запрос и ответит позже",
        "the system accepted the request and will respond later",
    )
    AT_WORK = (
        "at work",
        "система ещё выполняет первый запрос",
        "the system is still processing the first request",
    )
    LATE = (
        "lease",
        "ответ пришёл слишком поздно, состояние проверяется",
        "the response arrived too late, so the result is being verified",
    )
    OTHER = ("other", "система вернула другую запись", "the system returned another record")
    MISSING = (
        "missing",
        "система не находит запись, которую возвращала раньше",
        "the system cannot find a record that it previously returned",
    )
    BOUND = (
        "bound",
        "созданная запись уже принадлежит другой паре",
        "the created record already belongs to another pair",
    )
    UNREADABLE = (
        "unreadable",
        "запись в системе не соответствует сопоставлению полей",
        "the record in the system does not match its field mapping",
    )
    SIGNATURE = ("signature", "документ ждёт подписи", "the document is waiting for a signature")
    FINAL = (
        "final",
        "запись ещё предварительная или отменена: документа не будет, пока она не готова",
        "the record is preliminary or canceled, and a document requires a final record",
    )
    REGISTRY = (
        "registry",
        "документ подписан и ждёт РЭМД: не указан его адрес или нет ответа о прошлой версии",
        (
            "the document is signed, but the РЭМД address is not configured or РЭМД has not responded "
            "about the previous version"
        ),
    )
    ORGANIZATION = (
        "organization",
        "РЭМД не принимает документы этой организации: остальные ждут, пока он их не примет",
        "РЭМД is rejecting this organization's documents, so the others wait until it accepts them",
    )
    TWIN = (
        "twin",
        "в системе есть другая запись с тем же ключом",
        "another record in the system has the same key",
    )


DOCUMENT_WAIT_REASONS: Final = (
    WaitReason.SIGNATURE,
    WaitReason.FINAL,
    WaitReason.REGISTRY,
    WaitReason.ORGANIZATION,
)
"""The wait reasons of documents, which have no time limit.

A change to the record or a new signature ends the wait.
"""


def explain(reason: str) -> tuple[str, str]:
    """Return the Russian and English descriptions of a stored reason.

    An unknown reason, such as one stored by an older release, is returned unchanged.
    """
    if reason.startswith("MM-"):
        return f"последняя попытка закончилась ошибкой {reason}", f"the last attempt failed with {reason}"
    name, _, pair = reason.partition(":")
    if name not in set(WaitReason):
        return reason, reason
    member = WaitReason(name)
    return (f"{member.ru} (пара {pair})", f"{member.en} (pair {pair})") if pair else (member.ru, member.en)
