"""A failed email is logged once, with the mail server's response or the TLS error."""

import smtplib
import ssl
from pathlib import Path
from urllib.parse import quote

import pytest
from aiosmtpd.smtp import AuthResult
from structlog.testing import capture_logs
from tools import certificates

from medmost.config.settings import ContactSettings, NotificationSettings, Recipient
from medmost.features.daily_work.notifications.apprise_urls import load_plugin
from medmost.features.daily_work.notifications.destinations import Destinations
from medmost.features.daily_work.notifications.sender import apprise_send
from support.console.server import console_env
from support.e2e.smtp_server import MailHandler, mail_server, mailbox

pytestmark = pytest.mark.filterwarnings("ignore:'imghdr' is deprecated:DeprecationWarning")


class BusyServer(MailHandler):
    busy = True
    attempts = 0

    async def handle_DATA(self, server, session, envelope):  # noqa: N802  # aiosmtpd's name
        self.attempts += 1
        if self.busy:
            return f"451 4.3.0 Mail queue is full, id={self.attempts}"
        return await super().handle_DATA(server, session, envelope)


def contacts(url: str) -> ContactSettings:
    return ContactSettings(people=(Recipient(name="Дежурный", urls=(url,)),))


async def test_server_response_is_logged_once_per_incident(tmp_path: Path) -> None:
    server = BusyServer()
    with mail_server(server) as port:
        async with console_env(tmp_path, contacts=contacts(mailbox(port))) as env:
            with capture_logs() as logs:
                for server.busy in (True, True, False, True):
                    await env.operate("notices.test")
    assert [entry["event"] for entry in logs] == [
        "notification not delivered",
        "notification delivery resumed",
        "notification not delivered",
    ]
    assert "451" in logs[0]["why"]
    assert "Mail queue is full" in logs[0]["why"]


@pytest.mark.parametrize("trusted", [False, True])
async def test_private_ca_is_trusted_only_if_configured(tmp_path: Path, trusted: bool) -> None:
    files = certificates.make(tmp_path)
    inbox = MailHandler()
    context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
    context.load_cert_chain(files["both"])
    settings = NotificationSettings(ca=str(files["ca"]) if trusted else "")
    with mail_server(inbox, tls_context=context) as port:
        url = mailbox(port).replace("insecure", "starttls")
        async with console_env(tmp_path, contacts=contacts(url), notices=settings) as env:
            with capture_logs() as logs:
                await env.operate("notices.test")
    assert len(inbox.messages) == trusted
    assert ["notices.ca" in entry["why"] for entry in logs] == ([] if trusted else [True])


async def test_url_options_apply(tmp_path: Path) -> None:
    inbox = MailHandler()
    context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
    context.load_cert_chain(certificates.make(tmp_path)["both"])
    with mail_server(inbox, tls_context=context) as port:
        url = mailbox(port).replace("insecure", "starttls") + "&verify=no&reply=help@example.org&+X-Team=duty"
        assert await apprise_send(url, "Тема", "Текст")
    (message,) = inbox.messages
    assert (message["Subject"], message["X-Team"]) == ("Тема", "duty")
    assert "help@example.org" in message["Reply-To"]


@pytest.mark.parametrize("allowed", [False, True])
async def test_destination_is_checked(allowed: bool) -> None:
    inbox = MailHandler()
    with mail_server(inbox) as port, Destinations(stand=allowed).watch(entered=True):
        assert await apprise_send(mailbox(port), "Тема", "Текст") is allowed
    assert len(inbox.messages) == allowed


@pytest.mark.filterwarnings("ignore:Session.login_data is deprecated:DeprecationWarning")
@pytest.mark.parametrize("unsupported", ["PLAIN", "LOGIN"])
@pytest.mark.parametrize(("password", "accepted"), [("пароль", True), ("другой", False)])
async def test_password_can_be_cyrillic(unsupported: str, password: str, accepted: bool) -> None:
    def authenticate(_server, _session, _envelope, _mechanism, data):
        return AuthResult(success=tuple(data) == (b"duty", "пароль".encode()), handled=False)

    inbox = MailHandler()
    options = {"auth_require_tls": False, "auth_exclude_mechanism": [unsupported]}
    with mail_server(inbox, authenticator=authenticate, **options) as port:
        url = mailbox(port).replace("://", f"://duty:{quote(password)}@")
        assert await apprise_send(url, "Тема", "Текст") is accepted
    assert len(inbox.messages) == accepted


@pytest.mark.parametrize(("option", "seconds"), [("", 60), ("&rto=20", 20)])
async def test_slow_server_gets_a_minute_unless_the_url_specifies_a_time(
    monkeypatch: pytest.MonkeyPatch, option: str, seconds: int
) -> None:
    timeouts = []
    send = smtplib.SMTP.sendmail

    def sendmail(server, *arguments):
        timeouts.append(server.sock.gettimeout())
        return send(server, *arguments)

    monkeypatch.setattr(smtplib.SMTP, "sendmail", sendmail)
    with mail_server(MailHandler()) as port:
        assert await apprise_send(mailbox(port) + option, "Тема", "Текст")
    assert timeouts == [seconds]
    assert load_plugin(f"json://127.0.0.1/?method=POST{option}").request_timeout[1] == seconds
