"""Emit new EMIAS slots as Singer messages: `python singer_tap.py --config JOB.json`."""

from singer_sdk import Tap
from singer_sdk import typing as th
from singer_sdk.pagination import JSONPathPaginator
from singer_sdk.streams import RESTStream

SCHEMA = th.PropertiesList(
    th.Property("id", th.StringType),
    th.Property("scheduleId", th.StringType),
    th.Property("startTime", th.StringType),
    th.Property("endTime", th.StringType),
    th.Property("status", th.StringType),
    th.Property("receptionType", th.ObjectType(th.Property("code", th.StringType))),
).to_dict()


class Slots(RESTStream):
    name = "slots"
    path = ""
    schema = SCHEMA
    primary_keys = ("id",)
    records_jsonpath = "$.items[*]"

    @property
    def url_base(self):
        return self.config["source"]

    @property
    def http_headers(self):
        return self.config["source_headers"]

    def get_new_paginator(self):
        return JSONPathPaginator("$.nextPageToken")

    def get_url_params(self, context, next_page_token):  # noqa: ARG002  # the SDK defines the signature
        return {"pageToken": next_page_token} if next_page_token else {}


class TapSlots(Tap):
    name = "tap-slots"
    config_jsonschema = th.PropertiesList(th.Property("source", th.StringType, required=True)).to_dict()

    def discover_streams(self):
        return [Slots(self)]


if __name__ == "__main__":
    TapSlots.cli()
