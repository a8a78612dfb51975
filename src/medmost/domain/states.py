"""State enums for pairs, their sides, deliveries, documents and requests.

The database and all output use the enum values. Each member also has a Russian and an English description of
the state and of what ends it, from which the States page of the documentation is generated. See
`domain.wait_reasons` for the reasons why a delivery waits, and `domain.stages` for the operations that each
stage allows.
"""

from __future__ import annotations

from enum import StrEnum
from operator import attrgetter


class FastStrEnum(StrEnum):
    """A string enum with a faster `value` property, which is read dozens of times per record."""


FastStrEnum.value = property(attrgetter("_value_"))  # type: ignore[method-assign, assignment]  # Enum.value is 3x slower


class DescribedEnum(FastStrEnum):
    """A string enum whose members have a Russian and an English description."""

    ru: str
    en: str

    def __new__(cls, value: str, ru: str = "", en: str = "") -> DescribedEnum:
        member = str.__new__(cls, value)
        member._value_, member.ru, member.en = value, ru, en
        return member


class PairState(DescribedEnum):
    """The synchronization state of a pair."""

    LEVEL = (
        "level",
        "данные в обеих системах совпадают — пока запись не изменится в одной из них",
        "both sides are in sync, until one of them changes",
    )
    BEHIND = (
        "behind",
        "данные в одной из систем устарели — пока изменение не будет доставлено",
        "one side is out of date, until its delivery succeeds",
    )
    CONFLICT = (
        "conflict",
        "поле изменено в обеих системах — пока оператор не выберет значение или значения не совпадут",
        "both sides changed the same field, until an operator chooses a value or the values become equal",
    )
    INVALID = (
        "invalid",
        "запись не соответствует сопоставлению полей — пока не исправят запись или сопоставление",
        "a record does not match its field mapping, until the record or the mapping is fixed",
    )
    AMBIGUOUS = (
        "ambiguous",
        "записи не удалось однозначно связать — пока их не проверит оператор; причина указана в `hold`",
        "it is unclear which records belong together, until an operator reviews them; see `hold`",
    )
    QUARANTINED = (
        "quarantined",
        "система вернула запись другого пациента — пока она не вернёт верную и оператор не снимет блокировку",
        (
            "a system returned another patient's record, until it returns the correct one and an "
            "operator releases the pair"
        ),
    )
    REFUSED = (
        "refused",
        "система окончательно отклонила запрос — пока запись не изменится или оператор не снимет блокировку",
        "a system rejected a write permanently, until the record changes or an operator releases the pair",
    )
    NO_CONSENT = (
        "no_consent",
        "данные не передаются — пока полис пациента не будет подключён",
        "nothing is synchronized, until the patient's policy is linked",
    )
    FOREIGN = (
        "foreign",
        "запись есть только в системе-получателе — пока она не появится в системе-источнике",
        "the record exists only on the receiving side, until it also exists on the other side",
    )
    CLOSED = (
        "closed",
        "записи больше нет ни в одной системе; пара окончательно закрыта",
        "the record no longer exists on either side; the pair is permanently closed",
    )


class Hold(DescribedEnum):
    """The reason why writes for a pair are blocked or limited to a delete."""

    DUPLICATE = (
        "duplicate",
        "тот же ключ есть у другой пары — пока одна из них не освободит его или оператор не примет решение",
        "another pair has the same key, until one of them releases it or an operator decides",
    )
    SURPLUS = (
        "surplus",
        "в одной системе две записи этой пары — пока лишнюю не удалят и оператор не снимет блокировку",
        "one side has two records for this pair, until one is deleted and an operator releases the pair",
    )
    QUARANTINED = (
        "quarantined",
        ("в одной из записей указан другой пациент — пока её не исправят и оператор не снимет блокировку"),
        (
            "one of the records identified another patient, until it is corrected and an operator "
            "releases the pair"
        ),
    )
    IDENTITY = (
        "identity",
        "у двух пациентов, возможно, один номер полиса — до исправления записи или решения оператора",
        "two patients may share one policy number, until the record is corrected or an operator decides",
    )
    REASSIGNED = (
        "reassigned",
        "запись теперь принадлежит другому пациенту — пока её прежняя копия не будет удалена",
        "the record was reassigned to another patient, until the previous copy is deleted",
    )


class Presence(DescribedEnum):
    """Whether the record exists on one side."""

    NEVER = (
        "never",
        "система ещё не возвращала запись — пока не вернёт или medmost её не создаст",
        "the side has never returned the record, until it does or medmost creates it",
    )
    HERE = ("here", "запись существует — пока её не удалят", "the record exists, until it is deleted")
    GONE = (
        "gone",
        "запись удалена — пока её не заменит новая",
        "the record was deleted, until a new one replaces it",
    )


class DeliveryState(DescribedEnum):
    """The state of a delivery, the outbox entry that marks one side of a pair as out of date."""

    DUE = ("due", "в очереди — пока обработчик её не отправит", "it is queued, until a worker sends it")
    IN_FLIGHT = (
        "in_flight",
        "запрос в пути — до ответа или до конца аренды",
        "the request is in flight, until the response arrives or the lease expires",
    )
    WAITING = (
        "waiting",
        "отложена — до срока или пока не исчезнет причина",
        "it is deferred, until its scheduled time or until the cause is resolved",
    )
    AWAITING = (
        "awaiting_answer",
        "система приняла запрос и ответит позже — не дольше часа, потом запись читается",
        "the system accepted the request and will respond later; after an hour the record is read back",
    )
    DEAD = (
        "dead",
        "не доставлено за 72 часа — пока запись не изменится или оператор не повторит отправку",
        "it has been failing for 72 hours, until the record changes or an operator retries it",
    )


class DocumentState(DescribedEnum):
    """The progress of a document through signing and registration."""

    UNSIGNED = (
        "unsigned",
        "ждёт подписи врача — пока документ не подпишут или запись не изменится",
        "it is waiting for the doctor's signature, until it is signed or the record changes",
    )
    SIGNED = (
        "signed",
        "врач его подписал, подпись организации ставит medmost — пока его не отправят",
        "the doctor has signed it and medmost signs for the organization, until it is sent",
    )
    SENT = (
        "sent",
        "получен РЭМД — пока не придёт результат регистрации",
        "РЭМД has received it, until РЭМД reports whether it is registered",
    )
    REGISTERED = ("registered", "зарегистрирован в РЭМД — навсегда", "it is permanently registered in РЭМД")
    REFUSED = (
        "refused",
        "РЭМД его не принял — пока запись или причину не исправят",
        "РЭМД rejected it, until the record or the cause is fixed",
    )


class SendResult(DescribedEnum):
    """The result of one outbound request."""

    OK = ("ok", "запрос выполнен", "the request succeeded")
    SEEN = (
        "seen",
        "запись прочитана вместо повторной отправки",
        "the record was read back instead of being sent again",
    )
    OUTDATED = (
        "outdated",
        "система показывает запись в другом виде, запрос составляется заново",
        "the system returns the record in a different format, so the request is rebuilt",
    )
    NOTHING = ("nothing", "созданной записи там нет", "the record that was to be created does not exist")
    TWIN = (
        "twin",
        "тот же ключ там у записи другой пары",
        "a record of another pair has the same key in the system",
    )
    ACCEPTED = (
        "accepted",
        "система приняла запрос и ответит позже",
        "the system accepted the request and will respond later",
    )
    REFUSED = ("refused", "система отказала", "the system rejected the request")
    WAIT = ("wait", "не удалось; запрос повторится позже", "the request failed and will be retried")
    LATE = (
        "late",
        "аренда кончилась до отправки: ничего не отправлено",
        "the lease expired before the request was sent, so nothing was sent",
    )
    UNREADY = (
        "unready",
        "отправлять ещё нечего: не хватает подписи",
        "there is nothing to send yet: a signature is missing",
    )
    OTHER = ("other", "ответ был о другой записи", "the response referred to another record")
