"""Many citizens, linked in one import."""

from medmost.domain.record import Side
from medmost.features.citizens.links import bulk_import_service
from medmost.features.citizens.links.schemas import ImportLinks
from support.memory.clinic import ANNA, FIRST, SECOND, VERA, Clinic
from support.memory.patients import document


async def register_many(clinic: Clinic, count: int) -> list[str]:
    """Register unrelated patients, including minors, and another patient whose number is then corrected."""
    numbers = [str(100_000_000 + index) for index in range(count)]
    for index, number in enumerate(numbers):
        person = VERA | {"snils": None, "birth_date": f"{2012 - index % 80}-0{1 + index // 80}-05"}
        clinic.env.emias.put("policy", document("policy", Side.EMIAS, policy_number=number, **person))
    await clinic.edit(await clinic.register(FIRST, ANNA), policy_number=SECOND)
    return numbers


async def link_all(
    clinic: Clinic, numbers: list[str], first_account: int = 0, **options: bool
) -> list[tuple[int, str]]:
    rows = [
        {"oid": index, "policy_number": number, "consent": {"text": "да"}}
        for index, number in enumerate(numbers, first_account)
    ]
    linked = await bulk_import_service.import_links(
        clinic.app, ImportLinks(rows, again=True, **options), lambda *_: None
    )
    return [(row.row, row.code) for row in linked.refused]
