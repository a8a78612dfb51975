"""The service behind the citizen's pages, over an in-memory medmost and without the ЕСИА login."""

from functools import partial
from pathlib import Path
from types import SimpleNamespace
from typing import Any

from medmost.config.settings import LegalSettings, RetentionSettings
from medmost.domain.record import Side
from medmost.features.citizens.citizen.service import CitizenService
from medmost.features.citizens.citizen.sessions import CitizenSession
from medmost.features.citizens.links.consent_terms import Terms
from medmost.features.daily_work.status.collect import status
from medmost.features.federal.documents.cda.editions import load_editions
from medmost.features.federal.documents.drafts import DraftBuilder
from medmost.systems.gosuslugi.login import EsiaAccount
from medmost.systems.gosuslugi.policy_holders import EsiaPolicyHolder, Policy
from medmost.systems.settings import FerzlSettings
from support.memory.app import MemoryEnv, mappings


def default_terms(operator: str = "Стенд", **changes: Any) -> Terms:
    kinds = tuple(mapping.kind for mapping in mappings().values())
    return Terms(**{"kinds": kinds, "legal": LegalSettings(operator=operator)} | changes)


def citizen_pages(env: MemoryEnv, operator: str = "Стенд", **changes: Any) -> CitizenService:
    """Return the service. `changes` overrides attributes of its `Terms`."""
    kinds = tuple(mapping.kind for mapping in env.context.mappings.values())
    no_login: Any = None
    return CitizenService(
        env.engine,
        no_login,
        partial(status, env.engine),
        console="http://127.0.0.1",
        portal="",
        terms=default_terms(operator, kinds=kinds, **changes),
    )


def session_of(
    env: MemoryEnv, number: str, oid: str = "", *, verified: bool = True, **changes: Any
) -> CitizenSession:
    """Return a session for the holder of an EMIAS policy. The default account is that of `MemoryEnv.link`."""
    policies = (
        mappings()["policy"].read(Side.EMIAS, env.emias.doc("policy", ref))
        for ref in env.emias.refs("policy")
    )
    fields = next(policy.fields for policy in policies if policy.fields["policy_number"] == number)
    names = ("last_name", "first_name", "patronymic", "birth_date", "snils", "sex")
    holder = EsiaPolicyHolder(
        oid=oid or f"oid-{number}",
        child=False,
        policies=(Policy(number=number, verified=verified),),
        **{name: fields[name] for name in names} | changes,
    )
    account = EsiaAccount(oid=holder.oid, trusted=True, holders=(holder,))
    return CitizenSession(
        state="", verifier="", back=None, lang="ru", started_at=0, last_seen_at=0, mark="m", account=account
    )


def operator_app(env: MemoryEnv, folder: Path) -> Any:
    """Return the parts of an `App` that the operations on reports, pairs, links and erasure use."""
    config = SimpleNamespace(
        environment=SimpleNamespace(name="test"),
        legal=LegalSettings(operator="Стенд"),
        keep=RetentionSettings(),
        systems=SimpleNamespace(ferzl=FerzlSettings()),
        folder=folder,
    )
    return SimpleNamespace(
        context=env.context,
        database=env.database,
        engine=env.engine,
        wakeup=env.engine.wakeup,
        systems=env.systems,
        config=config,
        drafts=DraftBuilder(env.context, load_editions(folder / "documents")),
    )
