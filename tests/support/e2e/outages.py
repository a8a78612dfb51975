"""A contact for notifications, and the personal data that they must not contain."""

from support.e2e.processes import Systems


def add_contact(systems: Systems, url: str) -> None:
    settings = systems.folder / "medmost.toml"
    text = (
        settings.read_text(encoding="utf-8") + f'\n[[contacts.people]]\nname = "Дежурный"\nurls = ["{url}"]\n'
    )
    settings.write_text(text, encoding="utf-8")


async def personal_values(systems: Systems) -> set[str]:
    """Return the identifying values of all patients."""
    field_names = ("Номер полиса", "СНИЛС", "Фамилия", "Телефон", "Электронная почта")
    policies = (await systems.export("gosuslugi", "policies")).values()
    return {str(record[name]) for record in policies for name in field_names if record.get(name)}
