"""`check` names the clinics for which the organization's certificate cannot sign."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from medmost.features.setup.checks.legal_entities import check_legal_entities
from support.console.server import CONFIG, app_of
from support.documents.clinic import clinic, deliver, record, waiting
from support.signing_keys import ecdsa_files


@pytest.mark.parametrize(
    ("ogrn", "is_named"), [("1027700132195", False), ("1037739010891", True), ("", False)]
)
async def test_clinic_of_another_legal_entity_is_named(tmp_path, ogrn, is_named) -> None:
    async with clinic(tmp_path) as env:
        env.emias.put("result", record("result"))
        await deliver(env)
        key, certificate = map(str, ecdsa_files(tmp_path, ogrn=ogrn))
        gosuslugi = replace(CONFIG.systems.gosuslugi, signer="ecdsa", key=key, certificate=certificate)
        config = replace(CONFIG, systems=replace(CONFIG.systems, gosuslugi=gosuslugi))
        findings = await check_legal_entities(app_of(env, tmp_path, config))
        assert len(await waiting(env)) == 1
    assert [(finding.code, finding.severity) for finding in findings] == [
        ("MM-CHECK-OGRN", "warning")
    ] * is_named
    assert ("1.2.643.5.1.13.13.12.2.77.10425, 1027700132195" in repr(findings)) == is_named
