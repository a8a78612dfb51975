"""The requirements in execution order (GOST 19.301-79: «Требования к программе», «Методы»)."""

from __future__ import annotations

from collections.abc import Callable, Iterator

from medmost.domain.kinds import Kind
from medmost.domain.record import Fields, Side
from medmost.features.acceptance import requirements
from medmost.features.acceptance.requirements import CheckFunction, Requirement
from medmost.features.acceptance.sandbox import Workbench
from medmost.mapping.compiler import KindMapping

G, E = Side.GOSUSLUGI, Side.EMIAS
CheckText = tuple[str, str, str]
Rows = list[tuple[str, CheckText, CheckText, CheckFunction]]
APPEARS: tuple[CheckText, CheckText] = (
    ("«{kind}»: запись, внесённая в {side}, появляется в другой системе", "внести, дождаться, сверить каждое поле", "одна запись у каждой стороны, все поля равны"),
    ("{kind}: a record entered at {side} appears at the other system", "enter, wait, compare every field", "one record at each side, all fields equal"),
)  # fmt: skip
FOLLOWS: tuple[CheckText, CheckText] = (
    ("«{kind}»: изменение в {side} переходит в другую систему", "изменить поля, дождаться, сверить каждое", "все поля равны, лишних записей нет"),
    ("{kind}: a change at {side} crosses to the other system", "change fields, wait, compare each", "all fields equal, no further record"),
)  # fmt: skip
NAMES = {G: ("Госуслугах", "Gosuslugi"), E: ("ЕМИАС", "EMIAS")}

ENTERED: list[tuple[Side, str, Callable[[Workbench], Fields]]] = [
    (E, "organization", lambda rig: rig.objects.organization()),
    (E, "schedule", lambda rig: rig.objects.schedule()),
    (E, "slot", lambda rig: rig.objects.slot(1)),
    (E, "policy", lambda rig: rig.objects.policy(rig.objects.patient)),
    (G, "policy", lambda rig: rig.objects.policy(rig.objects.neighbour)),
    (E, "visit", lambda rig: rig.objects.visit(rig.objects.patient, 1)),
    (G, "visit", lambda rig: rig.objects.visit(rig.objects.neighbour, 3)),
    (E, "result", lambda rig: rig.objects.result()),
    (E, "vaccination", lambda rig: rig.objects.vaccination()),
]
"""The system in which each test record is created. Requests are omitted because only applicants file them."""


async def _linked(rig: Workbench) -> list[requirements.FailureText]:
    """Record consent for the two test patients, which is required before personal data is sent."""
    await rig.link(rig.objects.patient, rig.objects.neighbour)
    return []


# fmt: off
BEFORE: Rows = [
    ("1.1",
     ("Обе системы отвечают, подпись, ключи и токены приняты", "получить токены, прочесть по странице каждого типа данных", "ответы получены, образцы соответствуют сопоставлению полей"),
     ("Both systems respond; signature, keys and tokens are accepted", "get tokens, read a page of each data type", "all requests succeed, and the samples match the field mappings"),
     requirements._access),
    ("2.0",
     ("Согласия испытательных пациентов внесены", "подключить полисы двух пациентов", "их персональные данные разрешено передавать"),
     ("The test patients' consents are entered", "link the policies of two patients", "their personal data may be transferred"),
     _linked),
]
AFTER: Rows = [
    ("3.10",
     ("Изменение на Госуслугах поля, которым владеет ЕМИАС, отменяется", "изменить на Госуслугах краткое название организации, дождаться", "вернулось значение ЕМИАС"),
     ("A change in Gosuslugi to a field that EMIAS owns is reverted", "change an organization's short name at Gosuslugi, wait", "the EMIAS value is restored"),
     requirements._put_back),
    ("4.1",
     ("Заявления читаются и при записи не меняются", "прочесть по странице заявлений, перевести в общий вид и обратно", "ни одно поле не изменилось"),
     ("Requests are read, and do not change when written", "read a page of requests, into the common form and back", "no field has changed"),
     requirements._requests),
    ("4.2",
     ("Списки изменений показывают всё внесённое", "прочесть списки изменений с начала испытаний", "в них есть каждая внесённая запись"),
     ("The lists of changes show all that was entered", "read the lists of changes since the tests began", "they contain every entered record"),
     requirements._listed),
    ("5.1",
     ("Повторный опрос ничего не отправляет и не создаёт дублей", "дважды опросить обе системы, пересчитать записи по ключам", "ни одной записи в системы, один ключ — одна запись"),
     ("Repeated polling sends nothing and creates no duplicates", "poll both systems twice, count records by key", "not a write, one record per key"),
     requirements._nothing_twice),
    ("5.2",
     ("Повторный запрос с тем же ключом не создаёт второй записи", "отправить одно создание дважды", "обе системы назвали одну и ту же запись"),
     ("A request repeated with its key makes no second record", "send one create twice", "both systems name the same record"),
     requirements._same_key),
    ("6.1",
     ("Неполная запись в Госуслугах получает понятный отказ", "внести полис без фамилии и даты рождения", "отказ с кодом и описанием причины"),
     ("Gosuslugi rejects an incomplete record with a clear error", "enter a policy without surname and birth date", "rejected with a code and a description"),
     requirements.refuses(G)),
    ("6.2",
     ("Неполная запись в ЕМИАС получает понятный отказ", "внести полис без фамилии и даты рождения", "отказ с кодом и описанием причины"),
     ("EMIAS rejects an incomplete record with a clear error", "enter a policy without surname and birth date", "rejected with a code and a description"),
     requirements.refuses(E)),
    ("6.3",
     ("Занятое время: запись на Госуслугах отклонена с причиной", "закрыть время в ЕМИАС, записать на него пациента на Госуслугах", "запись отклонена, причина названа"),
     ("A Gosuslugi appointment for a taken slot is rejected with a reason", "close a slot in EMIAS, book it in Gosuslugi", "the appointment is rejected with a reason"),
     requirements._slot_taken),
    ("7.1",
     ("Без согласия персональные данные не передаются", "внести в ЕМИАС запись на приём пациента без согласия, дождаться обмена", "на Госуслугах его нет"),
     ("Personal data is not transferred without consent", "enter a visit at EMIAS for a patient without consent, wait", "it is not at Gosuslugi"),
     requirements._no_consent),
    ("8.1",
     ("После перерыва связи всё доставлено один раз", "закрыть связь с ЕМИАС, внести запись на приём на Госуслугах, открыть связь", "в ЕМИАС одна запись на приём, все поля равны"),
     ("After an outage all is delivered, once", "cut EMIAS off, enter a visit at Gosuslugi, let EMIAS back", "one visit at EMIAS, all fields equal"),
     requirements._outage),
    ("9.1",
     ("Удаление в ЕМИАС передаётся на Госуслуги", "удалить прививку в ЕМИАС, дождаться", "на Госуслугах её нет"),
     ("A deletion in EMIAS is transferred to Gosuslugi", "delete a vaccination at EMIAS, wait", "it is not at Gosuslugi"),
     requirements._delete),
    ("9.2",
     ("Поле изменено в обеих системах: решает оператор, данные не перезаписаны", "указать в системах разные фамилии для одного полиса", "ничего не отправлено, конфликт ожидает решения"),
     ("Both systems changed a field: an operator decides, nothing is overwritten", "enter different surnames in one policy", "nothing is sent, and the conflict needs review"),
     requirements._conflict),
]
"""Each requirement's ID, its text, method and expected result in both languages, and its test function."""
# fmt: on


def registry(mappings: dict[str, KindMapping]) -> Iterator[Requirement]:
    """Yield all requirements in execution order.

    IDs are stable, so reports from different runs can be compared.
    """
    access, consents = (Requirement(*row) for row in BEFORE)
    yield access
    for number, (side, kind, make_fields) in enumerate(ENTERED, 1):
        if kind == "visit" and side is E:
            yield consents
        yield _of_kind(
            f"2.{number}", APPEARS, side, mappings[kind].kind, requirements.crosses(side, kind, make_fields)
        )
    for number, (side, kind, make_fields) in enumerate(ENTERED, 1):
        yield _of_kind(
            f"3.{number}", FOLLOWS, side, mappings[kind].kind, requirements.follows(side, kind, make_fields)
        )
    for row in AFTER:
        yield Requirement(*row)


def _of_kind(
    id_: str, words: tuple[CheckText, CheckText], side: Side, kind: Kind, act: CheckFunction
) -> Requirement:
    """Build a requirement for a kind from `words`: the text, method and result in both languages.

    The text is a template that takes the kind and the side.
    """
    (first_ru, *ru), (first_en, *en) = words
    place_ru, place_en = NAMES[side]
    return Requirement(
        id_,
        (first_ru.format(kind=kind.title_ru, side=place_ru), ru[0], ru[1]),
        (first_en.format(kind=kind.title_en, side=place_en), en[0], en[1]),
        act,
    )


# ruff: noqa: E501  # one requirement a line reads like the table that it is
