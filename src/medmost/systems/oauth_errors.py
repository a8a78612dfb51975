"""The standard error codes of OAuth 2.0 (RFC 6749 §4.1.2.1, 5.2) and OpenID Connect Core 1.0 §3.1.2.6."""

from typing import Final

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
