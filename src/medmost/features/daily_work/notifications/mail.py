"""Send email with `smtplib`.

Apprise parses the URL and composes the message. Its own SMTP client is not used, because it cannot trust a
private CA and does not report the server's response.
"""

import base64
import smtplib
import ssl
from contextlib import closing, suppress
from typing import Any

from medmost.crypto.tls import client_context
from medmost.systems.http.aiohttp_transport import connection_options

AUTHENTICATED = 235
CHALLENGE = 334


def send_email(plugin: Any, title: str, body: str, ca: str) -> None:
    """Send a message to the recipients of an Apprise email plugin, trusting the CA file `ca` if it is set.

    Raises:
        OSError: The server is unreachable or untrusted, or it rejected the message or a recipient.
    """
    messages = _compose(plugin, title, body)
    context = connection_options("", "", ca).trust or client_context()
    if not plugin.verify_certificate:  # the URL has `verify=no`
        context = client_context()
        context.check_hostname = False
        context.verify_mode = ssl.CERT_NONE
    address = (plugin.smtp_host, plugin.port)
    timeout = max(plugin.socket_connect_timeout, plugin.socket_read_timeout)  # smtplib has only one
    with closing(
        smtplib.SMTP_SSL(*address, timeout=timeout, context=context)
        if plugin.secure_mode == "ssl"
        else smtplib.SMTP(*address, timeout=timeout)
    ) as server:
        if plugin.secure_mode == "starttls":
            server.starttls(context=context)
        if plugin.user and plugin.password:
            _log_in(server, plugin.user, plugin.password)
        for message in messages:
            if rejected := server.sendmail(plugin.from_addr[1], message.to_addrs, message.body):
                raise smtplib.SMTPRecipientsRefused(rejected)
        with suppress(OSError):  # the messages were accepted, so they must not be sent again
            server.quit()


def _log_in(server: smtplib.SMTP, user: str, password: str) -> None:
    """Authenticate. Credentials are sent in UTF-8 (RFC 4616), although `smtplib` accepts only ASCII."""
    if (user + password).isascii():
        server.login(user, password)
        return
    server.ehlo_or_helo_if_needed()
    mechanisms = server.esmtp_features.get("auth", "").upper().split()
    if "PLAIN" in mechanisms:
        code, response = server.docmd("AUTH", "PLAIN " + _encode(f"\0{user}\0{password}"))
    elif "LOGIN" in mechanisms:
        code, response = server.docmd("AUTH", "LOGIN")
        for value in (user, password):
            if code == CHALLENGE:
                code, response = server.docmd(_encode(value))
    else:
        raise smtplib.SMTPNotSupportedError("the server offers neither PLAIN nor LOGIN authentication")
    if code != AUTHENTICATED:
        raise smtplib.SMTPAuthenticationError(code, response)


def _encode(text: str) -> str:
    return base64.b64encode(text.encode()).decode()


def _compose(plugin: Any, title: str, body: str) -> list[Any]:
    from apprise import NotifyFormat
    from apprise.conversion import convert_between

    body_format = plugin.resolve_format(NotifyFormat.TEXT)
    return list(
        plugin.prepare_emails(
            subject=title,
            body=convert_between(NotifyFormat.TEXT, body_format, body),  # type: ignore[no-untyped-call]  # Apprise is untyped
            notify_format=body_format,
            from_addr=plugin.from_addr,
            to=plugin.targets,
            cc=plugin.cc,
            bcc=plugin.bcc,
            reply_to=plugin.reply_to,
            smtp_host=plugin.smtp_host,
            headers={"X-Application": plugin.app_id, **plugin.headers},
            names=plugin.names,
            pgp=plugin.pgp,
            pgp_mode=plugin.pgp_mode,
            tzinfo=plugin.tzinfo,
        )
    )
