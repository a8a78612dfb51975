"""Claimed requests for the tests of send slots."""

from medmost.domain.record import Side
from medmost.sync.outbound.send import OutboundRequest


def put_request(pair: int, kind: str = "policy", patient: bytes | None = None) -> OutboundRequest:
    return OutboundRequest(
        pair=pair,
        side=Side.EMIAS,
        kind=kind,
        token=pair * 10,
        lease_until=60.0,
        op="put",
        ref=str(pair),
        doc={},
        base={},
        expected=1,
        key="",
        origin=None,
        natural_key=None,
        unconfirmed=False,
        read_only=False,
        is_retry=False,
        deadline_passed=False,
        correlation="",
        first_at=0.0,
        patient=patient,
    )
