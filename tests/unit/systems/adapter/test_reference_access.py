"""A reference is not reported as unknown because the account had no access when it was listed."""

from contract.system_harness import connected
from medmost.systems.adapter.record import ADDED
from support.memory.unannounced_clinic import FILE, UnannouncedClinic, sample

IDS = "ids: {patient: {of: patients, id: card, shows: policyNumber}}\n"


async def test_access_returns_between_the_list_and_the_witness(tmp_path):
    clinic = UnannouncedClinic(1)
    clinic.tables["results"]["0"]["card"] = "1"
    clinic.add("patients", "2", sample("policy") | {"policyNumber": "7799000000000011"})
    cards = clinic.tables["patients"]
    clinic.tables["patients"] = {}
    system = connected(tmp_path, FILE + IDS, clinic, per_minute=6_000_000)
    await system.read("result", "0")

    def return_access():
        if clinic.calls[-1] == "/patients/1":
            clinic.tables["patients"] = cards

    clinic.on_call = return_access
    written = await system._named.written({ADDED: {"patient": "7799000000000011"}}, None, float("inf"))
    assert str(written["card"]) == "2"
