"""ESIA settings that can be changed at run time with `PUT /stand/esia`."""

from dataclasses import dataclass

from medmost_stand.gosuslugi.esia.errors import EsiaError

ISSUER = "http://esia.gosuslugi.ru/"  # The production value, because clients validate it.
POLICY_MODES = ("verified", "unverified", "absent")


@dataclass(slots=True)
class EsiaSettings:
    """The adjustable behavior of the simulated ESIA.

    `skew` is the allowed clock difference in seconds, in either direction. The real limit is not published,
    so the default of five minutes is an assumption.

    `auto_login` is a user who logs in and consents automatically, for testing clients without a browser.
    `trouble` is the error code with which the next `trouble_count` requests to `/aas/oauth2/…` fail.
    `policies` is one of `POLICY_MODES`. The portal itself stores a policy as unverified.
    """

    skew: float = 300.0
    legacy_rsa: bool = False
    auto_login: str | None = None
    trouble: str | None = None
    trouble_count: int = 0
    policies: str = "verified"

    def raise_injected_error(self) -> None:
        """Raise the configured `EsiaError`, if any, and decrement `trouble_count`."""
        if self.trouble is not None and self.trouble_count > 0:
            self.trouble_count -= 1
            raise EsiaError(self.trouble)
