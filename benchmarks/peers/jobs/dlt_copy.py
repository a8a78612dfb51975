"""Copy new slots from EMIAS to Gosuslugi with dlt: `python dlt_copy.py JOB.json FOLDER`."""

import json
import sys
from datetime import datetime
from pathlib import Path

import dlt
import requests

JOB = json.loads(Path(sys.argv[1]).read_text(encoding="utf-8"))
STATUS = {"FREE": "Свободно", "BUSY": "Занято", "CLOSED": "Закрыто"}


def format_time(text):
    return datetime.fromisoformat(text).strftime("%d.%m.%Y %H:%M")


@dlt.resource(name="slots")
def slots():
    response = requests.get(JOB["source"], headers=JOB["source_headers"], timeout=60)
    response.raise_for_status()
    for slot in response.json()["items"]:
        yield {
            "Расписание": slot["scheduleId"],
            "Начало": format_time(slot["startTime"]),
            "Окончание": format_time(slot["endTime"]),
            "Состояние": STATUS[slot["status"]],
            "Вид приёма": slot["receptionType"]["code"],
        }


@dlt.destination(batch_size=50, loader_file_format="typed-jsonl", naming_convention="direct")
def gosuslugi(items, _table):
    with requests.Session() as session:
        session.headers.update(JOB["target_headers"])
        for item in items:
            session.post(JOB["target"], json=item, timeout=60).raise_for_status()


dlt.pipeline("slots", destination=gosuslugi, pipelines_dir=sys.argv[2]).run(slots()).raise_on_failed_jobs()
