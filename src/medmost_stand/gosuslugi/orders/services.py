"""The catalog of services that are available through the order API.

The health department's services come from the generated world. The others are examples of the variations in
the specification: who can apply, whether documents must be signed, and whether a system can submit orders.
"""

import re
from dataclasses import dataclass

from medmost_stand.world.orders import SERVICES

DEPARTMENT = "dzm"  # The stateOrgCode of the department whose orders EMIAS handles.
DEPARTMENT_NAME = "Департамент здравоохранения города Москвы"


@dataclass(frozen=True, slots=True)
class Service:
    """A service, with its form code, responsible agency, eligible applicants and signature requirement."""

    code: str
    name: str
    org_code: str
    org_name: str
    people: bool = True
    organizations: bool = True
    signed: bool = False
    open: bool = True  # Whether systems can submit orders for the service.

    @property
    def of_department(self) -> bool:
        """Whether the health department handles the service. The simulator processes all others itself."""
        return self.org_code == DEPARTMENT


_OTHERS = (
    Service("90000000001", "Пример: сведения о страховом стаже", "sfr", "Социальный фонд России (стенд)"),
    Service("90000000002", "Пример: заявление с подписью", "fns", "Налоговая служба (стенд)", signed=True),
    Service("90000000003", "Пример: закрытая для систем услуга", "mvd", "МВД (стенд)", open=False),
    Service(
        "60078836",
        "Уведомления медицинских организаций о регистрации граждан",
        "mvd",
        "МВД (стенд)",
        people=False,
    ),
)
CATALOG: dict[str, Service] = {
    **{code: Service(code, name, DEPARTMENT, DEPARTMENT_NAME) for code, name in SERVICES},
    **{service.code: service for service in _OTHERS},
}
_PUBLISHED_CODE = re.compile(r"100000\d{5}|6\d{7}")  # The format of real service codes.


def service_of(code: str) -> Service | None:
    """Return the service with this code, or None.

    An unknown code in the format of a real service is treated as a service of another department.
    """
    service = CATALOG.get(code)
    if service is None and _PUBLISHED_CODE.fullmatch(code):
        return Service(code, f"Услуга {code}", "other", "Другое ведомство (стенд)")
    return service
