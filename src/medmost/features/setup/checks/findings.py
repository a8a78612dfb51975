"""Check findings, each with a stable code and a message in Russian and English."""

from http import HTTPStatus
from typing import Final

import msgspec
from msgspec.structs import asdict

from medmost.domain.errors import MedmostError
from medmost.domain.record import SYSTEM_NAMES, Side
from medmost.features.setup.checks.merging import KindWarning
from medmost.features.setup.checks.schemas import CheckFinding, Severity
from medmost.systems.error_mapping import root_cause
from medmost.translation import EMPTY, Message, join, verbatim
from medmost.translation import gettext as _

ADVICE: Final[dict[str, Message]] = {
    "UNREACHABLE": _(
        "there is no response at this address: check base_url in systems.toml, the network, the VPN and the "
        "system's maintenance schedule"
    ),
    "HTTPS": _("see the reason above, and check this system's base_url, ca and proxy in systems.toml"),
    "CLIENT-CERT": _("install a valid client certificate and its key, then restart medmost or the gateway"),
    "PROXY": _(
        "check proxy and proxy_password in systems.toml, or ask the proxy administrator to allow the address"
    ),
    "ANSWER": _(
        "the response is from another service or path: compare the address and paths in systems.toml with "
        "the agreement"
    ),
    "SIGNER": _(
        "only the simulator accepts this signature: install the GOST engine (make system) or use your own "
        'signing tool with signer = "command"'
    ),
    "SIGNATURE": _(
        'signing failed: check the key and certificate files and, if signer = "command", the signing program'
    ),
    "CERTIFICATE": _(
        "order a new certificate: medmost access shows the request and whom to send it to; "
        "it takes up to two weeks"
    ),
    "TOKEN": _(
        "authentication failed: check the API key, client_id, secret and the certificate uploaded to the "
        "system; medmost access shows what is missing"
    ),
    "DENIED": _(
        "authenticated but not authorized: ask the system's operator to enable access for your mnemonic"
    ),
    "CLOCK": _(
        "set up time synchronization on this machine; if its clock is correct, notify the system's operator"
    ),
    "LIST": _(
        "this data type cannot be read: check that the agreement grants access to it, and check the paths "
        "in systems.toml"
    ),
    "SAMPLE": _(
        "see the fields and reasons above: fix individual records in the system itself; "
        "if most records are invalid, change the data type's mapping in kinds/ (medmost mapping try)"
    ),
    "STANDALONE": _(
        "if the laboratory never issues reports for some values, "
        "add “fhir: {standalone_observations: true}” to the system file"
    ),
    "PANELS": _("enable the search Observation?has-member on the server, and allow it for medmost"),
    "DELETES": _(
        "enable _history on the server, or mark records as entered-in-error instead of deleting them"
    ),
    "COVERAGE": _(
        "a rare field may simply be unused; otherwise correct its path in the mapping, or, if the system has "
        "no such field, write “- {name: FIELD, emias: null}” there (medmost system try)"
    ),
    "LABELS": _("if the clinic sets confidentiality labels, correct the field's path in the mapping"),
    "CYCLE": _(
        "records will be late: ask the system's operator for a higher rate limit or a list of changes"
    ),
    "QUICK": _("increase or remove poll.quick, or agree on a higher per_minute with the system's operator"),
    "TOTAL": _(
        "compare `list.pages` in the system file with the specification; "
        "after a correction, run medmost audit --repair to read the omitted records"
    ),
    "SEARCH": _("in `find.key`, name the member of the record that has the value"),
    "UNNOTICED": _("correct the system file, or increase audit.verify_share or the times in [audit]"),
    "GUESS": _("compare the marked lines with the specification and with the output of medmost system try"),
    "LIMITS": _(
        "set per_minute in systems.toml 10% below the limit in the agreement; "
        "medmost backs off automatically, but that is slower"
    ),
    "WEBHOOKS": _(
        "only polling will detect changes: check console.public_url and that the system can reach it"
    ),
}
"""The recommended action for a warning or problem, by code without the `MM-CHECK-` prefix."""
_SERVER_ERROR: Final = _(
    "the server at this address reports an error: check the system's maintenance schedule, then contact its "
    "support"
)


class CheckReport(msgspec.Struct, kw_only=True):
    findings: list[CheckFinding] = []

    @property
    def healthy(self) -> bool:
        return not any(finding.severity == "problem" for finding in self.findings)


class FindingsBuilder:
    """A collector for the findings of one system, in the order in which the checks ran."""

    def __init__(self, side: Side) -> None:
        self.side = side
        self.findings: list[CheckFinding] = []

    def add(
        self,
        code: str,
        severity: Severity,
        message: Message,
        *,
        kind: str | None = None,
        title: Message | None = None,
        fields: dict[str, int] | None = None,
        red: bool = False,
        minor: bool = False,
        advice: Message | None = None,
    ) -> None:
        """Add a finding. `code` is prefixed with `MM-CHECK-`, and the messages with the system's name.

        A data type's `title` follows that name, and lets `merge_warnings` merge the warning with others.
        """
        todo = EMPTY if severity == "ok" else advice or ADVICE.get(code, EMPTY)
        finding = CheckFinding.create(
            code=f"MM-CHECK-{code}",
            severity=severity,
            system=self.side.value,
            message=join(": ", filter(None, [SYSTEM_NAMES[self.side], title, message])),
            kind=kind,
            fields=fields or {},
            red=red or severity == "problem",
            minor=minor,
            todo=todo,
        )
        if title and severity == "warning":
            finding = KindWarning(**asdict(finding), title=title, statement=message)
        self.findings.append(finding)

    def add_error(self, code: str, error: MedmostError, message: Message, *, kind: str | None = None) -> None:
        """Add a problem, with the code and message of the underlying error appended."""
        error = root_cause(error)
        self.add(
            code,
            "problem",
            verbatim("{reason} ({code}: {error})").format(reason=message, code=error.code, error=error),
            kind=kind,
            advice=_SERVER_ERROR if (error.http_status or 0) >= HTTPStatus.INTERNAL_SERVER_ERROR else None,
        )


def general_finding(
    code: str, message: Message, severity: Severity = "ok", todo: Message = EMPTY
) -> CheckFinding:
    """Return a finding that belongs to neither system."""
    return CheckFinding.create(code=code, severity=severity, system="", kind="", message=message, todo=todo)
