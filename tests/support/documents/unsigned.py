"""Unsigned documents from several clinics, doctors and days."""

from typing import Any

from medmost.domain.record import Side
from medmost.domain.states import DocumentState
from medmost.store.channels import documents
from medmost.store.channels.documents import DocumentContents, StoredDocument
from medmost.store.records import pairs
from medmost.store.records.consents import links
from medmost.sync.pairs.indexes.clinics import index_clinics
from support.console.server import ConsoleEnv
from support.memory.app import mappings
from support.memory.visits import ANNA, register_anna

ZVEREV = "08765430300"
LISIN = "11223344595"
MINIMAL_FILE = b'<ClinicalDocument><effectiveTime value="202611011200+0300"/></ClinicalDocument>'
DAY = 86_400.0
CLINICS = ("1.2.643.5.1.13.13.12.2.77.10425", "1.2.643.5.1.13.13.12.2.77.8075")


async def three_documents(env: ConsoleEnv) -> list[int]:
    """Create three unsigned documents for Anna, from two clinics, two doctors and three days."""
    backend = env.backend
    await register_anna(backend)
    sample = mappings()["result"].rule.sample
    assert sample is not None
    for number, clinic in enumerate((*CLINICS, CLINICS[0])):
        fields = {"policyNumber": ANNA, "lpuOid": clinic, "documentId": f"d-{number}"}
        backend.emias.put("result", sample.wire_value(Side.EMIAS) | fields)
    await backend.synchronize()
    anna = links.patient_index(backend.context.cipher, ANNA)

    def store(tx: Any) -> list[int]:
        cipher = backend.context.cipher
        rows = pairs.by_ids(tx, cipher, pairs.ids_of_patient(tx, anna, ["result"])).values()
        by_id = sorted(rows, key=lambda row: str((row.pair.emias.current or {})["document_id"]))
        index_clinics(tx, by_id)
        doctors = ((ZVEREV, "Зверев Артём"), (ZVEREV, "Зверев Артём"), (LISIN, "Лисин Олег"))
        return [
            documents.add(
                tx,
                cipher,
                StoredDocument(
                    id=0,
                    uid=f"u{number}",
                    pair=row.pair.id,
                    kind="result",
                    edition="186",
                    version=1,
                    made_from=row.pair.emias.version,
                    state=DocumentState.UNSIGNED,
                    made_at=number * DAY,
                    changed_at=0.0,
                    patient=row.patient_index,
                    contents=DocumentContents(file=MINIMAL_FILE, doctor=snils, doctor_name=name),
                ),
            ).id
            for number, (row, (snils, name)) in enumerate(zip(by_id, doctors, strict=True))
        ]

    return await backend.database.write(store)
