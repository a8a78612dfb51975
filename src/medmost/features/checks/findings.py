"""Check findings, each with a stable code and a message in Russian and English."""

from __future__ import annotations

from typing import Final

import msgspec

from medmost.domain.errors import MedmostError
from medmost.domain.record import SYSTEM_NAMES, Side
from medmost.features.checks.schemas import CheckFinding, Severity

ADVICE: Final[dict[str, tuple[str, str]]] = {
    "UNREACHABLE": (
        (
            "по этому адресу нет ответа: проверьте base_url в systems.toml, сеть, "
            "VPN и плановые работы системы"
        ),
        (
            "there is no response at this address: check base_url in systems.toml, the network, the VPN "
            "and the system's maintenance schedule"
        ),
    ),
    "HTTPS": (
        "причина указана выше; проверьте base_url, ca и proxy этой системы в systems.toml",
        "see the reason above, and check this system's base_url, ca and proxy in systems.toml",
    ),
    "PROXY": (
        "проверьте proxy и proxy_password в systems.toml или попросите администратора прокси разрешить адрес",
        "check proxy and proxy_password in systems.toml, or ask the proxy administrator to allow the address",
    ),
    "ANSWER": (
        "отвечает не та программа или по другим путям: сверьте адрес и пути в systems.toml с договором",
        (
            "the response is from another service or path: compare the address and paths in systems.toml "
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
            "only the simulator accepts this signature: install the GOST engine (make system) "
            'or use your own signing tool with signer = "command"'
        ),
    ),
    "SIGNATURE": (
        (
            'подписать не удалось: проверьте файлы ключа и сертификата, а при signer = "command" — саму '
            "программу"
        ),
        (
            'signing failed: check the key and certificate files and, if signer = "command", the signing '
            "program"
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
            "ошибка аутентификации: проверьте ключ API, client_id, "
            "секрет и тот ли сертификат загружен в её кабинет; "
            "medmost access покажет, чего не хватает"
        ),
        (
            "authentication failed: check the API key, client_id, "
            "secret and the certificate uploaded to the system; "
            "medmost access shows what is missing"
        ),
    ),
    "DENIED": (
        "нет прав доступа: попросите оператора системы открыть обмен для вашей мнемоники",
        "authenticated but not authorized: ask the system's operator to enable access for your mnemonic",
    ),
    "CLOCK": (
        "настройте службу времени на этой машине; если часы здесь верны, сообщите оператору системы",
        "set up time synchronization on this machine; if its clock is correct, notify the system's operator",
    ),
    "LIST": (
        "этот тип данных не читается: проверьте, дано ли право на него в договоре, и пути в systems.toml",
        (
            "this data type cannot be read: check that the agreement grants access to it, "
            "and check the paths in systems.toml"
        ),
    ),
    "SAMPLE": (
        (
            "поля и причины указаны выше: отдельные записи исправьте в самой системе, "
            "а если ошибки в большинстве записей, "
            "измените сопоставление полей в папке kinds/ (medmost mapping try)"
        ),
        (
            "see the fields and reasons above: fix individual records in the system itself; "
            "if most records are invalid, "
            "change the data type's mapping in kinds/ (medmost mapping try)"
        ),
    ),
    "LIMITS": (
        (
            "поставьте per_minute в systems.toml на десятую долю ниже предела из договора; "
            "сам medmost ждёт дольше"
        ),
        (
            "set per_minute in systems.toml 10% below the limit in the agreement; "
            "medmost backs off automatically, but that is slower"
        ),
    ),
    "WEBHOOKS": (
        "изменения будут видны только при опросе: проверьте console.public_url и доступен ли он системе",
        "only polling will detect changes: check console.public_url and that the system can reach it",
    ),
}
"""The recommended action for a warning or problem, by code without the `MM-CHECK-` prefix."""


class CheckReport(msgspec.Struct, kw_only=True):
    findings: list[CheckFinding] = []

    @property
    def healthy(self) -> bool:
        return not any(finding.severity == "problem" for finding in self.findings)


class FindingsBuilder:
    """A collector for the findings of one system, in the order in which the checks ran."""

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
        """Add a finding. `code` is prefixed with `MM-CHECK-`, and the messages with the system's name."""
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

    def add_error(self, code: str, error: MedmostError, ru: str, en: str, *, kind: str | None = None) -> None:
        """Add a problem, with the code and message of the underlying error appended."""
        self.say(
            code, "problem", f"{ru} ({error.code}: {error.ru})", f"{en} ({error.code}: {error.en})", kind=kind
        )
