"""Request and response types for a migration and its dry run."""

from typing import Literal

from msgspec import UNSET, Struct, UnsetType

from medmost.domain.record import Side
from medmost.features.daily_work.status.schemas import SyncResult, is_in_sync
from medmost.features.reconciliation.audit.schemas import (
    REPORT_FILE,
    AuditFinding,
    Lang,
    Scope,
)
from medmost.operations.base import WriteOperation, operation
from medmost.operations.rights import Right

Fate = Literal[
    "link",
    "level",
    "create",
    "update",
    "delete",
    "differ",
    "refuse",
    "invalid",
    "foreign",
    "no_consent",
    "withheld",
    "alone",
    "unsent",
    "on_request",
    "unread",
]
"""The outcome that a migration would have for an object.

- `link`: two matching records are paired for the first time.
- `level`: the records were already paired and are in sync.
- `create`, `update`, `delete`: one system is written.
- `differ`: an operator has to resolve a conflict.
- `refuse`: the match is ambiguous, the patient differs, or a system rejected the write.
- `invalid`: a record does not match the mapping.
- `foreign`: the record exists only in a system where such records do not originate.
- `no_consent`: the patient has not given consent.
- `withheld`: the record must not be shown to the patient.
- `alone`: the record is valid in one system only, for example because the other rejected it.
- `unsent`: the channel never sends the record.
- `on_request`: Gosuslugi requests the record when it needs it, as FER requests slots.
- `unread`: a record has not been read yet.
"""


class SampleObject(Struct, frozen=True):
    """A sample object: its masked key, its references and each field's masked value in both systems."""

    key: str
    gosuslugi: str | None
    emias: str | None
    fields: list[tuple[str, str, str]] = []


class OutcomeGroup(Struct, kw_only=True):
    """The objects of one kind that have the same outcome.

    `side` is the system that would be written. `fields` maps a field name to the number of objects affected.
    """

    kind: str
    what: Fate
    side: Side | None = None
    count: int = 0
    decided: int = 0  # objects in which a field's owner overrides the other system's value
    fields: dict[str, int] = {}
    examples: list[SampleObject] = []


class PlannedMigration(Struct, kw_only=True):
    """The result of a migration dry run.

    `writes`, `read` and `minutes` are keyed by system. `kinds` contains object counts by kind and outcome.
    """

    run: int
    planned: int
    writes: dict[str, int]
    kinds: dict[str, dict[str, int]]
    read: dict[str, int]
    errors: dict[str, str]
    groups: list[OutcomeGroup]
    minutes: dict[str, int]
    warnings: list[dict[str, str]] = []  # about mapped fields that no record has, by language
    report: str | UnsetType = UNSET


class ComparedKinds(Struct):
    """The result of the audit at the end of a migration. `kinds` counts each pair once in any `scope`."""

    healthy: bool
    kinds: dict[str, dict[str, int]]
    findings: list[AuditFinding]
    scope: Scope = "full"


class MigrationResult(SyncResult, kw_only=True):
    """The result of a migration.

    `backup` is the path of the database backup from before the migration. `compared` is None if no kind is in
    the `full` stage yet. `recent_at` is the time at which the last 90 days were complete. `writes_enabled`
    is false if none of the migrated kinds is in a stage that writes.
    """

    run: int
    resumed: bool
    backup: str | None
    recent_at: str | None = None
    writes_enabled: bool = True
    compared: ComparedKinds | UnsetType | None = UNSET


@operation("migrate", Right.SETTINGS)
class Migrate(WriteOperation[MigrationResult | PlannedMigration]):
    """Perform the initial synchronization of both systems

    `dry_run` only reports the planned changes. `compare` runs an audit at the end. `run` is the ID of the
    queued run that this request executes.
    """

    output_file = REPORT_FILE

    kind: str | None = None
    dry_run: bool = False
    compare: bool = True
    report: str | None = None
    lang: Lang = "ru"
    run: int | None = None

    def exit_code(self, response: MigrationResult | PlannedMigration) -> int:
        if response.errors or isinstance(response, PlannedMigration):
            return int(bool(response.errors))
        if response.skipped:
            return 1
        return int(
            not is_in_sync(response.status) or bool(response.compared and not response.compared.healthy)
        )
