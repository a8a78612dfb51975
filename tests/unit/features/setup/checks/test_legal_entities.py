"""`check` names the clinics for which the organization's certificate cannot sign."""

import pytest
from msgspec.structs import replace

from medmost.domain.record import Side
from medmost.features.setup.checks.legal_entities import check_legal_entities
from support.console.server import CONFIG, app_of
from support.documents.clinic import clinic, deliver, record, waiting
from support.memory.app import mappings
from support.signing_keys import ecdsa_files


async def findings_for(env, tmp_path, ogrn: str) -> list:
    key, certificate = map(str, ecdsa_files(tmp_path, ogrn=ogrn))
    gosuslugi = replace(CONFIG.systems.gosuslugi, signer="ecdsa", key=key, certificate=certificate)
    config = replace(CONFIG, systems=replace(CONFIG.systems, gosuslugi=gosuslugi))
    return await check_legal_entities(app_of(env, tmp_path, config))


@pytest.mark.parametrize(
    ("ogrn", "is_named"), [("1027700132195", False), ("1037739010891", True), ("", False)]
)
async def test_clinic_of_another_legal_entity_is_named(tmp_path, ogrn, is_named) -> None:
    async with clinic(tmp_path) as env:
        env.emias.put("result", record("result"))
        await deliver(env)
        findings = await findings_for(env, tmp_path, ogrn)
        assert len(await waiting(env)) == 1
    assert [(finding.code, finding.severity) for finding in findings] == [
        ("MM-CHECK-OGRN", "warning")
    ] * is_named
    assert ("1.2.643.5.1.13.13.12.2.77.10425, 1027700132195" in repr(findings)) == is_named


async def test_clinic_without_an_ogrn_is_not_named(tmp_path) -> None:
    async with clinic(tmp_path) as env:
        oid = "1.2.643.5.1.13.13.12.2.77.10426"
        organization = mappings()["organization"]
        fields = {field.name: field.example for field in organization.rule.fields}
        fields |= {"oid": oid, "parent_oid": None, "ogrn": None}
        env.emias.put("organization", organization.write(Side.EMIAS, fields, None))
        env.emias.put("result", record("result", organization_oid=oid))
        await deliver(env)
        assert await findings_for(env, tmp_path, "1027700132195") == []
