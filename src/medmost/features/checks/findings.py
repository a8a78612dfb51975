"""What a check says: findings with stable codes, each a sentence in Russian and in English."""

from __future__ import annotations

from typing import Final

import msgspec

from medmost.domain.errors import MedmostError
from medmost.domain.record import SYSTEM_NAMES, Side
from medmost.features.checks.schemas import CheckFinding, Severity

ADVICE: Final[dict[str, tuple[str, str]]] = {
    "UNREACHABLE": (
        (
            "по этому адресу никто не отвечает: проверьте base_url в systems.toml, сеть, "
            "VPN и плановые работы системы"
        ),
        (
            "nobody answers there: check base_url in systems.toml, the network, a VPN, "
            "planned works of the system"
        ),
    ),
    "HTTPS": (
        "причина названа; base_url, ca и proxy этой системы стоят в systems.toml",
        "the reason is named; base_url, ca and proxy of this system are in systems.toml",
    ),
    "PROXY": (
        "proxy и proxy_password этой системы стоят в systems.toml; адрес открывает тот, кто ведёт прокси",
        "proxy and proxy_password of this system are in systems.toml; who runs the proxy opens the address",
    ),
    "ANSWER": (
        "отвечает не та программа или по другим путям: сверьте адрес и пути в systems.toml с договором",
        (
            "another program answers, or by other paths: compare address and paths in systems.toml "
            "with the agreement"
        ),
    ),
    "SIGNER": (
        (
            "такую подпись примет только стенд: поставьте модуль ГОСТ (make system) или "
            "подключите своё СКЗИ, "
            'signer = "command"'
        ),
        (
            "only a stand takes such a signature: install the GOST engine (make system) or your own means, "
            'signer = "command"'
        ),
    ),
    "SIGNATURE": (
        (
            'подписать не удалось: проверьте файлы ключа и сертификата, а при signer = "command" — саму '
            "программу"
        ),
        (
            'nothing could be signed: check key and certificate files, with signer = "command" the program '
            "itself"
        ),
    ),
    "CERTIFICATE": (
        (
            "закажите новый сертификат: medmost access покажет запрос и кому его отправить; "
            "выпуск — до двух недель"
        ),
        (
            "order a new certificate: medmost access shows the request and whom to send it to; "
            "it takes up to two weeks"
        ),
    ),
    "TOKEN": (
        (
            "система не узнаёт нас: сверьте ключ API, client_id, "
            "секрет и тот ли сертификат загружен в её кабинет; "
            "medmost access покажет, чего не хватает"
        ),
        (
            "the system does not know us: compare API key, client_id, "
            "secret and the certificate in its cabinet; "
            "medmost access shows what is missing"
        ),
    ),
    "DENIED": (
        "нас узнали, но не пускают: попросите оператора системы открыть обмен для вашей мнемоники",
        "we are known but not let in: ask the system's operator to open the exchange for your mnemonic",
    ),
    "CLOCK": (
        "настройте службу времени на этой машине; если часы здесь верны, сообщите оператору системы",
        "set up time synchronisation on this machine; if its clock is right, tell the system's operator",
    ),
    "LIST": (
        "этот тип данных не читается: проверьте, дано ли право на него в договоре, и пути в systems.toml",
        (
            "this data type cannot be read: check whether the agreement gives it to you, "
            "and the paths in systems.toml"
        ),
    ),
    "SAMPLE": (
        (
            "поля и причины названы: отдельные записи поправят в самой системе, "
            "а если не подходит большинство — "
            "правьте таблицу типа данных в папке kinds/ (medmost mapping try)"
        ),
        (
            "fields and reasons are named: single records are mended in the system itself; "
            "where most do not fit, "
            "change the data type's table in kinds/ (medmost mapping try)"
        ),
    ),
    "LIMITS": (
        (
            "поставьте per_minute в systems.toml на десятую долю ниже предела из договора; "
            "сам medmost ждёт дольше"
        ),
        (
            "set per_minute in systems.toml by the agreement, a tenth below the limit; "
            "medmost waits by itself, but longer"
        ),
    ),
    "WEBHOOKS": (
        "изменения будут видны только при опросе: проверьте console.public_url и доступен ли он системе",
        "changes will be seen by polling only: check console.public_url and whether the system can reach it",
    ),
}
"""By the code without its MM-CHECK-; shown with warnings and problems."""


class CheckReport(msgspec.Struct, kw_only=True):
    findings: list[CheckFinding] = []

    @property
    def healthy(self) -> bool:
        return not any(one.severity == "problem" for one in self.findings)


class FindingsBuilder:
    """Findings of one system, in the order of looking."""

    def __init__(self, side: Side) -> None:
        self.side = side
        self.findings: list[CheckFinding] = []

    def say(
        self,
        code: str,
        severity: Severity,
        ru: str,
        en: str,
        *,
        kind: str | None = None,
        fields: dict[str, int] | None = None,
        red: bool = False,
    ) -> None:
        """`code` without its MM-CHECK-; the sentences without the system's name."""
        todo_ru, todo_en = ("", "") if severity == "ok" else ADVICE.get(code, ("", ""))
        self.findings.append(
            CheckFinding(
                code=f"MM-CHECK-{code}",
                severity=severity,
                system=self.side.value,
                ru=f"{SYSTEM_NAMES[self.side][0]}: {ru}",
                en=f"{SYSTEM_NAMES[self.side][1]}: {en}",
                kind=kind,
                fields=fields or {},
                red=red or severity == "problem",
                todo_ru=todo_ru,
                todo_en=todo_en,
            )
        )

    def met(self, code: str, error: MedmostError, ru: str, en: str, *, kind: str | None = None) -> None:
        """A problem in the words of the error behind it, with its own code."""
        self.say(
            code, "problem", f"{ru} ({error.code}: {error.ru})", f"{en} ({error.code}: {error.en})", kind=kind
        )
