"""The setting `poll.quick`, and the lists to which it applies."""

import pytest
from msgspec.structs import replace

from medmost.config import load_config
from medmost.config.quick_lists import obstacle, quick_kinds, requests_per_read
from medmost.domain.errors import Fatal
from medmost.systems.adapter.definition.language import KindSettings, Tombstones
from medmost.systems.adapter.definition.load import shipped
from support.config_files import ENVIRON, write_config
from support.memory import fhir_clinic

FILE = replace(shipped("emias"), webhooks=None)
DELETIONS = Tombstones(at="/deleted", ask={}, items="items", id="id")


def test_quick_reads_are_off_by_default(tmp_path):
    directory = write_config(tmp_path)
    assert load_config(directory, ENVIRON).poll.quick == 0
    assert load_config(directory, {**ENVIRON, "MEDMOST_POLL__QUICK": "5"}).poll.quick == 5


@pytest.mark.parametrize("seconds", ["4.9", "-1", "inf", "nan"])
def test_interval_below_five_seconds_is_rejected(tmp_path, seconds):
    with pytest.raises(Fatal) as error:
        load_config(write_config(tmp_path), {**ENVIRON, "MEDMOST_POLL__QUICK": seconds})
    assert "at least 5 seconds, or 0" in error.value.en


def test_policies_and_personal_records_get_quick_reads():
    kinds = quick_kinds(fhir_clinic.FILE, fhir_clinic.MAPPINGS)
    assert sorted(kinds) == ["policy", "result", "vaccination", "visit"]
    assert sum(requests_per_read(fhir_clinic.FILE, kind) for kind in kinds) == 12
    assert obstacle(FILE, "result") is None
    assert obstacle(replace(FILE, tombstones=replace(DELETIONS, ask={"from": "{since}"})), "result") is None


@pytest.mark.parametrize(
    ("changes", "reason"),
    [
        ({"python": "clinic:Connector"}, "custom class"),
        ({"webhooks": shipped("emias").webhooks}, "webhooks"),
        ({"list": replace(FILE.list, ask={})}, "the list cannot be filtered"),
        ({"list": replace(FILE.list, ask={"card": "{patient_id}", "from": "{since}"})}, "per patient"),
        ({"tombstones": DELETIONS}, "deletions cannot be filtered"),
    ],
)
def test_unsuitable_list_is_excluded_with_a_reason(changes, reason):
    assert reason in obstacle(replace(FILE, **changes), "result").en


def test_no_list_gets_quick_reads_unless_the_policies_do():
    file = replace(FILE, kinds={"policy": KindSettings(tombstones=DELETIONS)})
    assert quick_kinds(file, fhir_clinic.MAPPINGS) == []
    assert "must be read first" in obstacle(file, "result").en
