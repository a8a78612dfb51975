"""The text of the certificate of destruction."""

from datetime import UTC, datetime

from medmost.features.administration.erasure.certificate import ErasureCertificate, render_certificate


def test_certificate_lists_the_encrypted_record_ids_as_retained() -> None:
    at = datetime(2026, 3, 1, tzinfo=UTC)
    certificate = ErasureCertificate(
        id="1",
        at=at,
        actor="operator",
        system="medmost",
        operator="",
        person="",
        policy="7700000000000017",
        records={"policy": 1},
        consents=[],
        open_copies=None,
        clear_from=at,
        history=[],
    )
    retained = " ".join(render_certificate(certificate).partition("Хранится по закону:")[2].split())
    assert "идентификаторы записей субъекта в ЕМИАС и на Госуслугах" in retained
    assert "зашифрованы ключом, производным от номера полиса" in retained
