"""Generate the mapping language reference, in Russian and English, and its JSON Schema from the types.

A keyword without a description in `MEANINGS` raises KeyError, so every keyword must be documented.
"""

from __future__ import annotations

from typing import Any

import msgspec

from medmost.mapping.formats import LENSES
from medmost.mapping.language import (
    ClinicalPart,
    CodeRule,
    Constant,
    Copy,
    Example,
    FieldRule,
    Forms,
    KindRule,
    Place,
    RowField,
    Sample,
    schema,
)

HEADS = {
    "KindRule": ("Файл типа данных", "A data type's file"),
    "FieldRule": ("Поле (`fields`, `rows`)", "A field (`fields`, `rows`)"),
    "Place": ("Место у системы (`gosuslugi`, `emias`)", "A place at a system (`gosuslugi`, `emias`)"),
    "CodeRule": ("Код словаря (`codes`)", "A code of a dictionary (`codes`)"),
    "Forms": ("Несколько значений одного кода", "Several values of one code"),
    "Copy": ("Правило «только туда» (`copies`)", "A to-only rule (`copies`)"),
    "Constant": ("Постоянное значение (`constants`)", "A constant (`constants`)"),
    "ClinicalPart": ("Клиническая часть (`clinical_parts`)", "A clinical part (`clinical_parts`)"),
    "Example": ("Пример (`examples`)", "An example (`examples`)"),
    "Sample": ("Образец записи (`sample`)", "The sample (`sample`)"),
    "formats": ("Форматы (`as`)", "Formats (`as`)"),
}

INTRO = (
    """\
# Язык таблиц соответствия

<!-- Страница сделана из `src/medmost/mapping/`; правьте её источник. -->

Один файл YAML описывает один тип данных: где и как каждая система показывает каждое поле. Из него medmost делает
чтение, запись, проверку, [таблицы](mapping.md) и тесты. Слова, которых здесь нет, не принимаются; обязательные
отмечены звёздочкой. Схема для редактора: [kind.schema.json](../kind.schema.json), её же пишет
`medmost mapping schema`.

При загрузке файл проверяется: каждый пример читается и пишется, образец записи обеих систем читается как примеры
полей и пишется обратно тем же. Что не сошлось, названо файлом, строкой, полем и тем, что допустимо; неверный файл
не загружается. Поля, которых в файле нет, остаются у своей системы нетронутыми.

Строку списка путь выбирает по тому, что в ней стоит (`identifier[system=urn:oms].value`; между `=` и `]` может быть
что угодно), или по месту от нуля (`given[0]`). Недостающую строку medmost создаёт вместе с её ключом и её постоянными
значениями (`constants`) и убирает, когда кроме них в ней ничего не осталось. Перед другим местом того же списка поле
не бывает необязательным: без него соседнее сдвинулось бы.

Файл с `extends: policy` накладывается на поставляемый тип данных: в нём только слова и поля, которые отличаются. `null`
убирает слово: `moved_from: null`.
""",
    """\
# The mapping language

<!-- This page is made of `src/medmost/mapping/`; edit its source. -->

One YAML file describes one data type: where and how each system shows each field. Of it medmost makes reading,
writing, checks, [tables](mapping.md) and tests. Words that are not here are refused; mandatory ones have a star.
Schema for editors: [kind.schema.json](../kind.schema.json), written by `medmost mapping schema` too.

A file is checked when it is loaded: every example is read and written, the sample of both systems must read as the
fields' examples and be written as it stands. What does not agree is told by file, line, field and what is allowed; a
wrong file does not load. Fields that no file names stay untouched at their own system.

A path picks a row of a list by what stands in it (`identifier[system=urn:oms].value`; anything may stand between `=`
and `]`), or by its place from zero (`given[0]`). A row that is missing is made with its key and its constants
(`constants`), and goes when nothing else is left in it. No optional field stands before another place of the same
list: without it the other would move.

A file with `extends: policy` is laid over the shipped data type: it has only the words and fields that differ. `null`
takes a word away: `moved_from: null`.
""",
)

MEANINGS: dict[tuple[str, str], tuple[str, str]] = {
    ("KindRule", "kind"): ("имя типа данных, как у файла", "the data type's name, as the file's"),
    ("KindRule", "collection"): ("имя собрания в адресах обмена", "the collection's name in addresses"),
    ("KindRule", "title"): (
        "название по-русски и по-английски",
        "what people call it, in Russian and English",
    ),
    ("KindRule", "fhir"): ("ресурсы FHIR R4 через запятую", "FHIR R4 resources, with commas"),
    ("KindRule", "key"): (
        "поля естественного ключа; обязательны и есть у обеих систем",
        "fields of the natural key; required, and at both systems",
    ),
    ("KindRule", "fields"): ("поля", "the fields"),
    ("KindRule", "source"): (
        "система, которая ведёт тип данных; без слова изменяют обе",
        "the system that rules the data type; without it both change records",
    ),
    ("KindRule", "creates"): ("где medmost создаёт записи", "where medmost creates records"),
    ("KindRule", "personal"): (
        "переносится только для подключённых полисов",
        "crosses only for linked policies",
    ),
    ("KindRule", "patient"): ("поле с номером полиса пациента", "the field with the patient's policy number"),
    ("KindRule", "clinical"): (
        "открытое противоречие задерживает всю запись, а не поле",
        "an open conflict holds the whole record, not its field",
    ),
    ("KindRule", "parents"): (
        "поле → тип данных, чья запись должна появиться раньше",
        "field → data type whose record must have landed before",
    ),
    ("KindRule", "releases_key"): (
        "значения, с которыми запись освобождает свой ключ",
        "values with which a record gives up its key",
    ),
    ("KindRule", "final"): (
        (
            "значения, которыми запись кончается: если поле изменили обе системы, верно такое, "
            "чьё бы ни было поле"
        ),
        (
            "values that end a record: where both systems changed the field, such a value wins, "
            "whoever owns the field"
        ),
    ),
    ("KindRule", "expires"): (
        "поле времени, после которого запись забывается",
        "the time field after which a record is forgotten",
    ),
    ("KindRule", "moved_from"): (
        "слово записи о той, чьё место она заняла",
        "the record's word for its predecessor",
    ),
    ("KindRule", "moved_to"): ("слово прежней записи о новой", "the former record's word for its successor"),
    ("KindRule", "on_refused"): (
        "смысл отказа или код → значения для источника (`null` — слова отказа); `at` — чей это отказ",
        "a refusal's meaning or code → values for the source (`null`: its own words); `at`: who refused",
    ),
    ("KindRule", "unknown"): (
        "поля вне таблицы: только `keep`, они никогда не теряются",
        "fields outside of the table: `keep` only, they are never lost",
    ),
    ("KindRule", "clinical_parts"): (
        (
            "части записи с клиническим смыслом, по системам: `{emias: {.: {ignore: [ehrId]}, "
            "observations: {}}}`; `.` — верхний уровень. Элемент такой части, который не читает ни одно поле и "
            "которого нет в `ignore`, задерживает запись для проверки, причина — его путь. Накладка дополняет "
            "это объявление. Если она меняет пути (`at`) и не содержит своего `clinical_parts`, проверка "
            "отключается, и `medmost mapping check` предупреждает об этом"
        ),
        (
            "the parts of a record that have clinical meaning, by system: `{emias: {.: {ignore: [ehrId]}, "
            "observations: {}}}`, with `.` for the top level. A member of such a part that no field reads and "
            "that is not in `ignore` holds the record for review, with its path as the reason. An overlay "
            "extends this declaration. If it changes paths (`at`) and has no `clinical_parts` of its own, the "
            "check is off and `medmost mapping check` warns about it"
        ),
    ),
    ("ClinicalPart", "ignore"): (
        (
            "элементы, которые можно не передавать; `*` в конце заменяет любое окончание. Список из накладки "
            "добавляется к исходному"
        ),
        (
            "members that are safe to leave out; a trailing `*` matches any ending. An overlay's list is added "
            "to the shipped one"
        ),
    ),
    ("KindRule", "constants"): (
        "что стоит в каждой записи, которую создаёт medmost, и в каждой строке, которую он добавляет",
        "what every record holds that medmost creates, and every row that it adds",
    ),
    ("KindRule", "sample"): ("выдуманная запись у обеих систем", "a made-up record at both systems"),
    ("FieldRule", "name"): ("каноническое имя латиницей", "the canonical name in Latin letters"),
    ("FieldRule", "title"): (
        "название по-русски и по-английски",
        "what people call it, in Russian and English",
    ),
    ("FieldRule", "gosuslugi"): (
        "место у Госуслуг; нет — не показывают",
        "the place at Gosuslugi; absent: not shown",
    ),
    ("FieldRule", "emias"): ("место у ЕМИАС; нет — не показывает", "the place at EMIAS; absent: not shown"),
    ("FieldRule", "required"): ("без значения запись не принимается", "a record without it does not fit"),
    ("FieldRule", "words"): (
        "`true` — кроме чисел бывают слова и знаки («не обнаружено», `<0.5`, `V1`): переносятся как написаны",
        "`true`: besides numbers there are words and signs (“not found”, `<0.5`, `V1`), carried as written",
    ),
    ("FieldRule", "empty"): (
        (
            "что пишется, когда значения нет; читается тоже как «нет». "
            "С `required` поле бывает пустым, но стоит в записи"
        ),
        (
            "what is written where there is no value; it reads as none, too; "
            "with `required` the field is there, if empty"
        ),
    ),
    ("FieldRule", "codes"): ("словарь вместо формата", "a dictionary in place of a format"),
    ("FieldRule", "example"): (
        "каноническое значение из образца",
        "the canonical value that the sample shows",
    ),
    ("FieldRule", "examples"): ("другие примеры, в обе стороны", "more examples, both ways"),
    ("FieldRule", "fhir"): ("элемент FHIR R4", "the FHIR R4 element"),
    ("FieldRule", "data"): (
        "класс персональных данных: identity, contact, health, administrative, none",
        "class of personal data: identity, contact, health, administrative, none",
    ),
    ("FieldRule", "crosswalk"): (
        "имя таблицы кодов `kinds/crosswalks/ИМЯ.csv` вместо `codes`",
        "the name of a table of codes, `kinds/crosswalks/NAME.csv`, in place of `codes`",
    ),
    ("FieldRule", "nsi"): ("OID справочника НСИ Минздрава", "OID of the dictionary of the ministry's НСИ"),
    ("FieldRule", "owner"): (
        "чьё значение берётся, если изменили обе: gosuslugi, emias, latest, person (по умолчанию person)",
        "whose value is taken if both changed it: gosuslugi, emias, latest, person (the default)",
    ),
    ("FieldRule", "style"): (
        (
            "replace; forward — состояние идёт только вперёд; follows — вслед за другим полем; "
            "grow — строки добавляются"
        ),
        "replace; forward: a state that only goes on; follows: goes with another field; grow: rows are added",
    ),
    ("FieldRule", "order"): (
        "forward: состояние → все, что могут идти за ним",
        "forward: state → all that may follow",
    ),
    ("FieldRule", "leader"): ("follows: ведущее поле", "follows: the leading field"),
    ("FieldRule", "source"): (
        "система, которая ведёт одно это поле; `owner` тогда не нужен",
        "the system that rules this field alone; no `owner` then",
    ),
    ("FieldRule", "rows"): (
        "поле — список строк из этих полей",
        "the field is a list of rows of these fields",
    ),
    ("FieldRule", "row_key"): ("поля, по которым узнаётся строка", "fields by which a row is known"),
    ("FieldRule", "ends"): ("grow: статусы, которые кончают запись", "grow: statuses that end the record"),
    ("Place", "at"): (
        "путь: `name`, `section.name`, `list[key=value].name`, `list[section.key=value].name`, `list[0]`",
        "a path: `name`, `section.name`, `list[key=value].name`, `list[section.key=value].name`, `list[0]`",
    ),
    ("Place", "or"): (
        "другие имена, которые читаются, если `at` пусто",
        "other names, read where `at` is empty",
    ),
    ("Place", "as"): ("формат", "the format"),
    ("Place", "writes"): (
        "`false` — правило «только оттуда»: не пишется",
        "`false`: a from-only rule, never written",
    ),
    ("Place", "reason"): ("почему не пишется", "why it is never written"),
    ("Place", "copies"): (
        "куда ещё пишется; оттуда не читается",
        "where it is written as well and never read",
    ),
    ("Place", "last"): (
        "grow: где запись повторяет последнюю строку",
        "grow: where the record repeats its last row",
    ),
    ("CodeRule", "gosuslugi"): ("что показывают Госуслуги", "what Gosuslugi shows"),
    ("CodeRule", "emias"): (
        "значение в ЕМИАС: текст, число, `true` или `false`",
        "the value in EMIAS: text, a number, `true` or `false`",
    ),
    ("Forms", "writes"): ("что пишется", "what is written"),
    ("Forms", "reads"): ("что ещё читается как этот код", "what else is read as this code"),
    ("Copy", "at"): ("путь", "the path"),
    ("Copy", "reason"): ("зачем", "what for"),
    ("Copy", "as"): ("формат, если другой", "the format, if another"),
    ("Constant", "side"): ("система", "the system"),
    ("Constant", "at"): ("путь", "the path"),
    ("Constant", "value"): ("значение", "the value"),
    ("Constant", "reason"): ("зачем", "what for"),
    ("Example", "value"): ("каноническое значение", "the canonical value"),
    ("Example", "gosuslugi"): (
        "как пишут Госуслуги; читается и пишется",
        "as Gosuslugi has it; read and written",
    ),
    ("Example", "emias"): ("как пишет ЕМИАС; читается и пишется", "as EMIAS has it; read and written"),
    ("Example", "reads"): ("другие записи того же, только чтение", "other spellings of it, only read"),
    ("Sample", "gosuslugi"): ("запись, как её показывают Госуслуги", "the record as Gosuslugi shows it"),
    ("Sample", "emias"): ("та же запись, как её показывает ЕМИАС", "the same record as EMIAS shows it"),
}


_STRUCTS = (KindRule, FieldRule, Place, CodeRule, Forms, Copy, Constant, ClinicalPart, Example, Sample)


def words(struct: type[msgspec.Struct]) -> list[tuple[str, bool]]:
    """Return the YAML keywords of a struct, each with a flag that is true if it is required."""
    return [(field.encode_name, field.required) for field in msgspec.structs.fields(struct)]


def page(lang: str) -> str:
    """Return the language reference in Markdown. `lang` is "ru" or "en"."""
    number = 0 if lang == "ru" else 1
    lines = [INTRO[number]]
    for struct in _STRUCTS:
        lines += [f"## {HEADS[struct.__name__][number]}", ""]
        lines += [("| Слово | Значение |", "| Word | Meaning |")[number], "| --- | --- |"]
        for word, required in words(struct):
            lines.append(f"| `{word}`{' *' if required else ''} | {_meaning(struct, word)[number]} |")
        lines.append("")
    lines += [f"## {HEADS['formats'][number]}", ""]
    lines += [
        ("| Формат | Вид значения | Запись |", "| Format | Sort | Wire form |")[number],
        "| --- | --- | --- |",
    ]
    lines += [f"| `{name}` | {lens.canon} | {(lens.ru, lens.en)[number]} |" for name, lens in LENSES.items()]
    return "\n".join(lines) + "\n"


def json_schema() -> dict[str, Any]:
    """Return the JSON Schema of a mapping file (`language.schema`), with keyword descriptions for editors."""
    document = schema()
    for struct in (*_STRUCTS, RowField):
        properties = document["$defs"][struct.__name__]["properties"]
        for word, _ in words(struct):
            ru, en = _meaning(struct, word)
            properties[word]["description"] = f"{ru} · {en}"
    document["$defs"]["Place"]["properties"]["as"]["examples"] = list(LENSES)
    return document


def _meaning(struct: type[msgspec.Struct], word: str) -> tuple[str, str]:
    if struct is RowField:
        return MEANINGS["FieldRule", word]
    return MEANINGS[struct.__name__, word]
