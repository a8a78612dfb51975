"""Selection of the fault rules for a request or webhook, and application of their effects."""

import asyncio
from collections.abc import Awaitable, Callable
from dataclasses import replace
from typing import Any

import orjson
from aiohttp import web

from medmost_stand.data.schema import Body
from medmost_stand.data.system import System
from medmost_stand.faults.distortions import OPERATIONS, Distortion, Reply
from medmost_stand.faults.rules import Rule
from medmost_stand.faults.table import DOCUMENT_EFFECTS, EFFECTS, HOOK_EFFECTS
from medmost_stand.server.call import Call


class Faults:
    """The fault rules of one system, in the order in which they were added."""

    def __init__(self, system: System) -> None:
        self.rules: list[Rule] = []
        self.revoke_tokens: Callable[[], None] = lambda: None
        self._system = system

    def draw(self, method: str, path: str, collection: str, *, named_only: bool = False) -> SelectedFaults:
        """Select the faults for one request.

        All matching delays and distortions apply, but only the first rule that replaces the response.
        `named_only` ignores rules without a path.
        """
        draw = SelectedFaults(self.revoke_tokens)
        for rule in self.rules:
            effect = EFFECTS[rule.effect]
            if not rule.matches(method, path, collection) or (named_only and rule.path is None):
                continue
            if effect.distortion is not None:
                if collection in self._system.collections:
                    draw.distortions.append(effect.distortion(rule, self._system, collection))
            elif (
                rule.effect not in HOOK_EFFECTS | DOCUMENT_EFFECTS
                and (rule.effect == "latency" or draw.rule is None)
                and rule.fires()
            ):
                if rule.effect == "latency":
                    draw.latency += rule.arguments["ms"] / 1000
                else:
                    draw.rule = rule
        return draw

    def draw_hooks(self, collection: str) -> list[Rule]:
        """Return the webhook rules that fire for one message."""
        return [
            rule
            for rule in self.rules
            if rule.effect in HOOK_EFFECTS and rule.collection in (None, collection) and rule.fires()
        ]

    def draw_document(self) -> dict[str, Rule]:
        """Return the rules that fire for one РЭМД document, by effect."""
        rules = (rule for rule in self.rules if rule.effect in DOCUMENT_EFFECTS and rule.fires())
        return {rule.effect: rule for rule in rules}

    def distort_webhook(self, collection: str, message: Body) -> Body:
        """Distort the record in a webhook body. Only rules without a method and path apply."""
        for rule in self.rules:
            distortion = EFFECTS[rule.effect].distortion
            record = message.get("record")
            if (
                distortion is None
                or not distortion.hooks
                or rule.method
                or rule.path
                or not isinstance(record, dict)
            ):
                continue
            instance = distortion(rule, self._system, collection)
            reply = Reply(200, {}, record)
            if rule.collection in (None, collection) and instance.affects(reply) and rule.fires():
                instance.apply_to_response(reply)
                version = self._system.dialect.version_field
                message = message | {
                    "record": reply.doc,
                    "version": reply.doc.get(version, message["version"]),
                }
        return message


class SelectedFaults:
    """The faults that were selected for one request."""

    def __init__(self, revoke_tokens: Callable[[], None]) -> None:
        self.revoke_tokens = revoke_tokens
        self.latency = 0.0
        self.rule: Rule | None = None
        self.distortions: list[Distortion] = []
        self._fired: list[Distortion] = []

    async def handle(
        self, request: web.Request, respond: Callable[[], Awaitable[web.StreamResponse]]
    ) -> web.StreamResponse:
        """Handle a request with the selected faults.

        A delay is added after the request has been executed, which is the harder case for a client.
        """

        async def respond_with_delay() -> web.StreamResponse:
            response = self.distort_response(request, await respond())
            await asyncio.sleep(self.latency)
            return response

        effect = None if self.rule is None else EFFECTS[self.rule.effect]
        if self.rule is None or effect is None or effect.handler is None:
            if self.rule is not None:  # token-expired
                self.revoke_tokens()
            return await respond_with_delay()
        if effect.skips_request:
            await asyncio.sleep(self.latency)
        return await effect.handler(self.rule, request, respond_with_delay)

    def distort_request(self, call: Call) -> Call:
        """Return the authenticated request with the distortions applied."""
        for distortion in self.distortions:
            if distortion.early and distortion.matches(call) and distortion.rule.fires():
                self._fired.append(distortion)
            if not distortion.early or distortion in self._fired:
                call = distortion.call(call)
        return replace(call, take=self._take) if self.distortions else call

    def _take(self, call: Call, body: Body) -> Body:
        for distortion in self.distortions:
            if distortion.early and distortion not in self._fired:
                continue
            body = _each_record(distortion.apply_to_body(body), call.request.match_info.get("id"), distortion)
        return body

    def distort_response(self, request: web.Request, response: web.StreamResponse) -> web.StreamResponse:
        """Return the response with the distortions applied."""
        if (
            not self.distortions
            or not isinstance(response, web.Response)
            or response.content_type != "application/json"
        ):
            return response
        doc = orjson.loads(response.body) if isinstance(response.body, bytes) and response.body else None
        if not isinstance(doc, dict):
            return response
        # the order API embeds the order as JSON in a string
        nested = isinstance(doc.get("order"), str)
        if nested:
            doc["order"] = orjson.loads(doc["order"])
        headers = {name: value for name, value in response.headers.items() if not name.startswith("Content-")}
        reply = Reply(response.status, headers, doc, request.method)
        for distortion in reversed(self.distortions):
            if distortion in self._fired or (
                not distortion.early and distortion.affects(reply) and distortion.rule.fires()
            ):
                distortion.apply_to_response(reply)
        if nested:
            reply.doc["order"] = orjson.dumps(reply.doc["order"]).decode()
        body = orjson.dumps(reply.doc)
        return web.Response(
            body=body, status=reply.status, content_type="application/json", headers=reply.headers
        )


def _each_record(body: Body, record_id: str | None, distortion: Distortion) -> Body:
    """Apply a distortion to a record, to a key, or to each record in a batch."""
    name = next((name for name in OPERATIONS if isinstance(body.get(name), list)), None)
    if name is None:
        return distortion.apply_to_record(body, record_id)
    rows: list[Any] = [
        row | {"record": distortion.apply_to_record(row["record"], row.get("id"))}
        if isinstance(row, dict) and isinstance(row.get("record"), dict)
        else row
        for row in body[name]
    ]
    return body | {name: rows}
