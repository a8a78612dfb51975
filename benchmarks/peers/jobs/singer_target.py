"""Write slots from Singer messages to Gosuslugi: `python singer_target.py --config JOB.json < MESSAGES`."""

from concurrent.futures import ThreadPoolExecutor
from datetime import datetime

import requests
from singer_sdk import Target
from singer_sdk import typing as th
from singer_sdk.sinks import BatchSink

STATUS = {"FREE": "Свободно", "BUSY": "Занято", "CLOSED": "Закрыто"}


def format_time(text):
    return datetime.fromisoformat(text).strftime("%d.%m.%Y %H:%M")


class Gosuslugi(BatchSink):
    def __init__(self, *args, **kwargs):
        super().__init__(*args, **kwargs)
        self.session = requests.Session()
        self.session.trust_env = False  # skips the lookup of proxy settings for each request
        self.session.headers.update(self.config["target_headers"])
        self.session.mount("http://", requests.adapters.HTTPAdapter(pool_maxsize=self.config["in_flight"]))

    def process_batch(self, context):
        with ThreadPoolExecutor(self.config["in_flight"]) as pool:
            list(pool.map(self.write, context["records"]))

    def write(self, record):
        slot = {
            "Расписание": record["scheduleId"],
            "Начало": format_time(record["startTime"]),
            "Окончание": format_time(record["endTime"]),
            "Состояние": STATUS[record["status"]],
            "Вид приёма": record["receptionType"]["code"],
        }
        self.session.post(self.config["target"], json=slot, timeout=60).raise_for_status()


class TargetSlots(Target):
    name = "target-slots"
    config_jsonschema = th.PropertiesList(th.Property("target", th.StringType, required=True)).to_dict()
    default_sink_class = Gosuslugi


if __name__ == "__main__":
    TargetSlots.cli()
