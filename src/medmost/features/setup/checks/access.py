"""Checks of what can fail while synchronization continues: the broker and client certificates."""

from medmost.config import Config
from medmost.domain.errors import MedmostError, Transient
from medmost.features.setup.checks.connectivity import CERTIFICATE_WARNING_DAYS
from medmost.features.setup.checks.findings import ADVICE, general_finding
from medmost.features.setup.checks.schemas import CheckFinding, Severity
from medmost.queue.factory import create_queue
from medmost.systems.http.client_certificates import days_left
from medmost.translation import Message
from medmost.translation import gettext as _


async def check_broker(config: Config) -> list[CheckFinding]:
    """Prepare the broker as startup does. The connection is new, because an old one outlives its password."""
    settings = config.queue
    queue = create_queue(settings.address, prefix=settings.prefix, ca=settings.ca, sasl=settings.sasl)
    if queue is None:
        return []
    try:
        await queue.prepare()
    except MedmostError as error:
        severity: Severity = "warning" if isinstance(error, Transient) else "problem"  # it prevents startup
        advice = _("check the broker and the queue settings in medmost.toml")
        return [general_finding("MM-CHECK-BROKER", Message.of(error), severity, advice)]
    finally:
        await queue.close()
    return [general_finding("MM-CHECK-BROKER", _(t"{queue.name} responds"))]


def check_client_certificates(config: Config) -> list[CheckFinding]:
    """Report when each client certificate expires. If a server rejects one, its own check fails."""
    findings = []
    for name, settings in config.systems.tls.items():
        days = days_left(settings.client_certificate)
        if days is None:
            continue
        template = _("{setting} has expired") if days < 0 else _("{setting}: {days} days left")
        message = template.format(setting=f"{name}.client_certificate", days=days)
        if days < CERTIFICATE_WARNING_DAYS:
            findings.append(
                general_finding("MM-CHECK-CLIENT-CERT", message, "warning", ADVICE["CLIENT-CERT"])
            )
        else:
            findings.append(general_finding("MM-CHECK-CLIENT-CERT", message))
    return findings
