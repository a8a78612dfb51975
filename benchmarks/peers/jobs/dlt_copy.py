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


def pages():
    parameters = {}
    while True:
        response = requests.get(JOB["source"], parameters, headers=JOB["source_headers"], timeout=60)
        response.raise_for_status()
        page = response.json()
        yield page["items"]
        if not page.get("nextPageToken"):
            return
        parameters = {"pageToken": page["nextPageToken"]}


@dlt.resource(name="slots")
def slots():
    for page in pages():
        yield [
            {
                "Расписание": slot["scheduleId"],
                "Начало": format_time(slot["startTime"]),
                "Окончание": format_time(slot["endTime"]),
                "Состояние": STATUS[slot["status"]],
                "Вид приёма": slot["receptionType"]["code"],
            }
            for slot in page
        ]


@dlt.destination(batch_size=1000, loader_file_format="typed-jsonl", naming_convention="direct")
def gosuslugi(items, _table):
    with requests.Session() as session:
        session.trust_env = False  # skips the lookup of proxy settings for each request
        session.headers.update(JOB["target_headers"])
        for item in items:
            session.post(JOB["target"], json=item, timeout=60).raise_for_status()


dlt.pipeline("slots", destination=gosuslugi, pipelines_dir=sys.argv[2]).run(slots()).raise_on_failed_jobs()
