"""The data types that a consent covers, and its stored form (rule: consent-covers-record)."""

import pytest
from msgspec.structs import replace

from medmost.domain.consents.consent_scope import Scope, decode_scope
from support.memory.app import mappings

RESULT = mappings()["result"].kind


@pytest.mark.parametrize(
    ("sent", "channel", "is_covered"),
    [
        (None, "remd", True),
        (None, "fer", False),
        ({"result": "remd"}, "remd", True),
        ({"result": "remd"}, "exchange", True),
        ({"result": "exchange"}, "remd", False),
        ({"result": "fer"}, "exchange", False),
        ({"visit": "exchange"}, "exchange", False),
    ],
)
def test_consent_covers_only_its_data_types_and_channels(sent, channel, is_covered):
    assert Scope(("remd",), sent).covers(replace(RESULT, channel=channel)) is is_covered


@pytest.mark.parametrize(
    ("scope", "text"),
    [
        (Scope(("fer", "remd")), "fer remd"),
        (Scope(("remd",), {}), "remd;"),
        (Scope(("remd",), {"visit": "exchange", "result": "remd"}), "remd;result:remd visit:exchange"),
    ],
)
def test_scope_survives_storage(scope, text):
    assert (scope.encode(), decode_scope(text)) == (text, scope)


def test_paper_consent_has_no_stored_scope():
    decode_scope.cache_clear()  # an import may have cached the answer
    assert decode_scope(None) is None
