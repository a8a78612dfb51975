"""Generation of patients' referrals. This is the simulator's own model, because the real rules are unknown.

Every patient has a referral to each specialty that requires one. In addition, based on the policy number,
half of the patients have a referral to another doctor and half have one to a diagnostic study, so that every
world contains both types.
"""

from collections.abc import Mapping
from dataclasses import dataclass

from medmost_stand.data.schema import Body
from medmost_stand.emias.portal.catalog import short_name, stable_id
from medmost_stand.emias.portal.specialities import needs_referral

DISTRICT_DOCTOR = 602  # the specialty that issues referrals
STUDIES = {
    2046: "УЗИ органов брюшной полости",
    2063: "Электрокардиография",
    2081: "Рентгенография органов грудной клетки",
    2094: "Магнитно-резонансная томография головного мозга",
}
REASONS = (
    ("Z00.0", "Общий медицинский осмотр"),
    ("I10", "Эссенциальная гипертензия"),
    ("M54.5", "Боль внизу спины"),
)


@dataclass(frozen=True, slots=True)
class Referral:
    """A referral to a doctor (`speciality`) or a study (`study`). The other field is None."""

    id: int
    name: str
    issued_by: str
    speciality: int | None = None
    study: int | None = None

    @property
    def reason(self) -> tuple[str, str]:
        """The code and name of the diagnosis that the referral was issued for."""
        return REASONS[self.id % len(REASONS)]


def referrals_of(policy: Body, offered: Mapping[int, tuple[str, list[Body]]]) -> list[Referral]:
    """Return a patient's referrals. `offered` maps each specialty ID to its name and schedules."""
    patient = str(policy["policyNumber"])
    restricted = [speciality for speciality, (_, schedules) in offered.items() if needs_referral(schedules)]
    others = [
        speciality for speciality in offered if speciality not in restricted and speciality != DISTRICT_DOCTOR
    ]
    seed = stable_id("referrals", patient, 6)
    referred = restricted + ([others[seed // 4 % len(others)]] if others and seed % 2 else [])
    _, district = offered.get(DISTRICT_DOCTOR, ("", []))
    issued_by = (
        short_name(district[seed % len(district)].get("doctor") or {}) if district else "Участков У. У."
    )
    referrals = [
        Referral(_id(patient, str(speciality)), offered[speciality][0], issued_by, speciality=speciality)
        for speciality in referred
    ]
    if seed // 2 % 2:
        study = list(STUDIES)[seed // 4 % len(STUDIES)]
        referrals.append(Referral(_id(patient, f"study {study}"), STUDIES[study], issued_by, study=study))
    return referrals


def _id(patient: str, target: str) -> int:
    return stable_id("referral", f"{patient}/{target}", 12)
