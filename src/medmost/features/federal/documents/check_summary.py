"""Summarize rendered documents for `documents check`: rejections, violations, and values to map to codes."""

from collections import Counter
from collections.abc import Sequence

import orjson

from medmost.domain.organizations.branches import parent_oid
from medmost.features.federal.documents.cda.coder import UncodedValue
from medmost.features.federal.documents.dictionaries.own_codes import OwnCodes
from medmost.features.federal.documents.drafts import Draft
from medmost.features.federal.documents.schemas import (
    ClinicLackCount,
    DocumentCheck,
    LackCount,
    RuleViolation,
    TextCount,
)
from medmost.translation import Message


class CheckSummary:
    """Counts of records. A branch is counted with its clinic, and a record counts once for each cause."""

    def __init__(self, own_codes: OwnCodes) -> None:
        self._own_codes = own_codes
        self._valid = 0
        self._invalid = 0
        self._errors = Counter[tuple[str, str, Message]]()  # by clinic, data type and reason
        self._violating = 0
        self._violations: dict[tuple[str, Message], RuleViolation] = {}  # by edition and rule
        self._as_text = Counter[tuple[str, UncodedValue]]()
        self._names: dict[tuple[str, UncodedValue], str] = {}
        self._unmapped: set[tuple[str, UncodedValue]] = set()

    def add(self, kind: str, draft: Draft, violations: Sequence[Message] = ()) -> None:
        """Count one record. `violations` are the ministry's rules that its document violates."""
        clinic = parent_oid(draft.clinic) or ""
        entries = self._own_codes.of_clinic(draft.clinic)
        keys = set()
        for value in draft.uncoded:
            # One code can come with several names. Without a code, only the name identifies a test.
            key = (clinic, UncodedValue(value.dictionary, value.text) if value.text else value)
            keys.add(key)
            self._names.setdefault(key, value.name)
            if clinic and value.text and value.text not in entries.get(value.dictionary, {}):
                self._unmapped.add(key)
        if draft.problems:
            self._invalid += 1
            self._errors.update({(clinic, kind, Message(error.ru, error.en)) for error in draft.problems})
            return
        self._as_text.update(keys)
        self._valid += not violations
        self._violating += bool(violations)
        for rule in violations:
            first = RuleViolation(
                kind=kind,
                edition=draft.edition,
                rule=rule.as_dict(),
                records=0,
                example=int(draft.number.set),
            )
            self._violations.setdefault((draft.edition, rule), first).records += 1

    def response(self) -> DocumentCheck:
        """Return the counts, with the most frequent causes of each clinic first."""
        totals = Counter[tuple[str, Message]]()
        by_clinic = []
        for (clinic, kind, reason), count in self._errors.items():
            totals[kind, reason] += count
            by_clinic.append(ClinicLackCount(clinic=clinic, kind=kind, why=reason.as_dict(), records=count))
        as_text = [
            TextCount(
                clinic=clinic,
                dictionary=value.dictionary,
                value=value.text,
                name=self._names[clinic, value],
                records=count,
            )
            for (clinic, value), count in sorted(self._as_text.items())
        ]
        return DocumentCheck(
            whole=self._valid,
            lacking=self._invalid,
            lacks=[
                LackCount(kind=kind, why=reason.as_dict(), records=count)
                for (kind, reason), count in totals.most_common()
            ],
            lacks_by_clinic=sorted(by_clinic, key=lambda row: (row.clinic, -row.records, row.why["en"])),
            as_text=sorted(as_text, key=lambda row: (row.clinic, -row.records)),
            codes=self._setting_lines(),
            violating=self._violating,
            violations=sorted(self._violations.values(), key=lambda row: (row.edition, -row.records)),
        )

    def _setting_lines(self) -> str:
        """Return the missing entries of `gosuslugi.remd.codes` as TOML, with empty official codes."""
        tables: dict[str, list[str]] = {}
        for clinic, value in sorted(self._unmapped):
            name = " ".join("".join(filter(str.isprintable, self._names[clinic, value])).split())
            comment = f"  # {name}" if name else ""
            header = f"[gosuslugi.remd.codes.{_quoted(clinic)}.{_quoted(value.dictionary)}]"
            tables.setdefault(header, []).append(f'{_quoted(value.text)} = ""{comment}')
        return "\n\n".join("\n".join([header, *lines]) for header, lines in tables.items())


def _quoted(text: str) -> str:
    """Return a TOML string. JSON uses the same escape sequences."""
    return orjson.dumps(text).decode()
