"""The certificate of personal data destruction, a Russian legal document with a journal extract."""

from datetime import datetime
from typing import Any

import msgspec
import orjson

from medmost.domain.values.moscow_time import MOSCOW


class ErasureCertificate(msgspec.Struct, kw_only=True):
    """The contents of a certificate of destruction.

    Attributes:
        records: The number of erased records of each kind.
        open_copies: Backups made before this time still expose the patient's data.
        clear_from: The date from which no other backup exposes the data.
        history: Journal entries, oldest first.
        wrong_copies: The copies that Gosuslugi must still stop displaying.
        upcoming_visits: The number of erased visits whose IDs and times are retained until their day.
    """

    id: str
    at: datetime
    actor: str
    reason: str = ""
    system: str
    operator: str
    person: str
    policy: str
    records: dict[str, int]
    consents: list[dict[str, Any]]
    open_copies: datetime | None
    clear_from: datetime
    history: list[str]
    wrong_copies: list[str] = []
    upcoming_visits: int = 0


def render_certificate(certificate: ErasureCertificate) -> str:
    """Return the certificate text, with blanks for the details that must be filled in by hand."""
    clear_from = certificate.clear_from.astimezone(MOSCOW)
    lines = [
        f"АКТ об уничтожении персональных данных № {certificate.id}",
        "",
        f"Дата и время уничтожения: {_moscow(certificate.at)}",
        f"Оператор (наименование, адрес): {certificate.operator or '______________________________'}",
        (
            f"Субъект персональных данных: {certificate.person or '______________________________'}, "
            f"полис ОМС {certificate.policy}"
        ),
        f"Причина уничтожения: {certificate.reason or '______________________________'}",
        f"Информационная система: {certificate.system}",
        f"Уничтожил: {certificate.actor}; должность, подпись: ______________________________",
        "",
        "Уничтоженные данные (записей в базе данных):",
        *(f"  {kind}: {count}" for kind, count in certificate.records.items()),
        f"  согласия и подключения: {len(certificate.consents)}",
        f"Из них предстоящих приёмов: {certificate.upcoming_visits}. Что хранится о них, указано ниже.",
        "Способ: строки базы удалены, ключ, которым были зашифрованы данные субъекта, уничтожен.",
        "",
        f"Резервные копии базы данных: с {clear_from:%d.%m.%Y} ни одна не позволяет",
        "прочитать данные субъекта, если резервные копии файла ключей пациентов хранятся не дольше 30 дней.",
    ]
    if certificate.open_copies is not None:
        lines.append(
            f"Резервные копии, созданные до {_moscow(certificate.open_copies)}, "
            "расшифровываются действовавшим тогда ключом шифрования без ключа пациента: "
            "уничтожьте эти копии или этот ключ. Уничтожено: ______________________________"
        )
    if certificate.wrong_copies:
        lines += [
            "",
            "Неверные копии на Госуслугах. До их удаления хранятся только их номера и поликлиника:",
            *(f"  {copy}" for copy in certificate.wrong_copies),
            "После удаления они остаются в журнале отзывов согласия.",
        ]
    lines += [
        "",
        "Хранится по закону:",
        "  этот акт с выгрузкой — 3 года; записи журнала без значений данных;",
        "  отметка, чтобы не собирать данные субъекта снова, пока не дано новое согласие: часть хеша от",
        "  номера полиса и от СНИЛС с датой рождения, сделанного ключом шифрования базы. Ключ хранит",
        "  оператор; без ключа по отметке нельзя узнать, о ком она;",
        "  такие же отметки номеров документов, отправленных в РЭМД, чтобы сверка не считала их чужими;",
        "  такие же отметки записей, которые субъект назвал чужими, чтобы не опубликовать их снова;",
        "  идентификаторы записей субъекта в ЕМИАС и на Госуслугах, без содержимого записей, чтобы",
        "  возобновить синхронизацию после нового согласия. Они зашифрованы ключом, производным от номера",
        "  полиса; для расшифровки нужны и ключ шифрования базы, и номер полиса;",
        "  зашифрованные так же номера и версии его документов в РЭМД и OID их поликлиники, чтобы после",
        "  нового согласия документы не появились на Госуслугах дважды;",
        "  до конца дня каждого предстоящего приёма, в том числе нового: его идентификаторы, время начала",
        "  (если он перенесён, то и прежнее) и хеши полиса и слота, чтобы передать отмену и отклонить",
        "  запись, которой нет в поликлинике.",
        "  В это время для расшифровки идентификаторов достаточно ключа шифрования базы;",
        "  медицинские документы в ЕМИАС и на Госуслугах: ими распоряжаются операторы этих систем.",
        "",
        "СОГЛАСИЯ",
        *(orjson.dumps(consent).decode() for consent in certificate.consents),
        "",
        "ВЫГРУЗКА ИЗ ЖУРНАЛА РЕГИСТРАЦИИ СОБЫТИЙ",
        *certificate.history,
    ]
    return "\n".join(lines) + "\n"


def _moscow(at: datetime) -> str:
    return f"{at.astimezone(MOSCOW):%d.%m.%Y %H:%M} (МСК)"
