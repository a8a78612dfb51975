"""The errors that the sign-ins through ЕСИА and through OpenID Connect share.

The standard codes are those of OAuth 2.0 (RFC 6749 §4.1.2.1, 5.2) and OpenID Connect Core 1.0 §3.1.2.6.
"""

from collections.abc import Mapping
from typing import Any, Final

from medmost.domain.errors import Refused
from medmost.translation import gettext as _

LOGOUT_LEEWAY_SECONDS: Final = 60
_CODES: Final = (
    "access_denied",
    "account_selection_required",
    "consent_required",
    "interaction_required",
    "invalid_client",
    "invalid_grant",
    "invalid_request",
    "invalid_request_object",
    "invalid_request_uri",
    "invalid_scope",
    "login_required",
    "registration_not_supported",
    "request_not_supported",
    "request_uri_not_supported",
    "server_error",
    "temporarily_unavailable",
    "unauthorized_client",
    "unsupported_grant_type",
    "unsupported_response_type",
)


def standard_code(value: object) -> str:
    """Return a standard code, or an empty string. Any visitor can send other text, so it is never logged."""
    return str(value) if value in _CODES else ""


def check_follows_logout(claims: Mapping[str, Any], logged_out_at: float | None, now: float) -> None:
    """Raise Refused MM-OPENID-LOGOUT if a valid ID token's `auth_time` precedes the browser's last logout.

    The sign-in's age is measured from `iat`, so that a provider's slow clock rejects no new sign-in.
    """
    auth_time = claims.get("auth_time")
    if logged_out_at is None or not isinstance(auth_time, int | float):
        return
    issued_at = claims.get("iat")
    age_seconds = (issued_at if isinstance(issued_at, int | float) else now) - auth_time
    if now - age_seconds < logged_out_at - LOGOUT_LEEWAY_SECONDS:
        message = _(
            "the previous user of this browser is still signed in: log out and start again, or close all "
            "windows of the browser"
        )
        raise Refused("MM-OPENID-LOGOUT", message, reason="auth_time precedes the last logout")
