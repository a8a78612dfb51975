"""An applicant who uses the simulator's order API."""

import io
import zipfile
from typing import Any

import aiohttp
import orjson

from medmost_stand.gosuslugi.esia.permissions import encode_permissions
from stand.esia_client import System, back
from stand.harness import Reply

API_ORDER = "http://lk.gosuslugi.ru/api-order"
SCOPE = f"openid {API_ORDER}"
CONSENT: dict[str, Any] = {
    "responsibleObject": "Клиника",
    "sysname": "APIPGU",
    "expire": 525600,
    "actions": [{"sysname": "ALL_ACTIONS_TO_DATA"}],
    "purposes": [{"sysname": "APIPGU"}],
    "scopes": [{"sysname": API_ORDER}],
}
DEPARTMENTAL = "10000000109"
OTHER = "90000000001"
SIGNED = "90000000002"
TRANSPORT = "req.xml"
BUSINESS = "piev_epgu.xml"
XML = b"<?xml version='1.0'?><a><SNILS>112-233-445 95</SNILS></a>"
FILES = {TRANSPORT: XML, BUSINESS: XML, "spravka.pdf": b"%PDF-1.4"}


def meta(code: str = OTHER, **changed: Any) -> dict[str, Any]:
    return {"region": "45000000000", "serviceCode": code, "targetCode": "-" + code} | changed


def archive(files: dict[str, bytes]) -> bytes:
    buffer = io.BytesIO()
    with zipfile.ZipFile(buffer, "w") as zip_file:
        for name, data in files.items():
            zip_file.writestr(name, data)
    return buffer.getvalue()


class Applicant:
    """An API client that uses a citizen's token."""

    def __init__(self, system: System, token: str) -> None:
        self.system = system
        self.client = system.client
        self.headers = {"Authorization": f"Bearer {token}"}

    async def call(self, method: str, path: str, body: Any = None, **query: Any) -> Reply:
        return await self.client.call(method, path, body, self.headers, **query)

    async def order(self, order_id: int) -> dict[str, Any]:
        response = await self.call("POST", f"/api/gusmev/order/{order_id}")
        order: dict[str, Any] = orjson.loads(response.json["order"])
        return order

    async def draft(self, code: str = OTHER) -> int:
        response = await self.call("POST", "/api/gusmev/order", meta(code))
        assert response.status == 200, response.raw.decode()
        return int(response.json["orderId"])

    async def push(self, files: dict[str, bytes] | bytes, code: str = OTHER, **fields: str) -> Reply:
        data = files if isinstance(files, bytes) else archive(files)
        form = aiohttp.FormData()
        if code:
            form.add_field("meta", orjson.dumps(meta(code)).decode(), content_type="application/json")
        form.add_field("file", data, filename="piev_epgu.zip", content_type="application/zip")
        for name, value in fields.items():
            form.add_field(name, value)
        path = "/api/gusmev/push" + ("/chunked" if "orderId" in fields else "")
        url = self.client.address + path
        async with self.client.session.post(url, data=form, headers=self.headers) as response:
            return Reply(response.status, response.headers, await response.read())

    async def switch(self, **switches: Any) -> None:
        assert (await self.client.call("PUT", "/stand/orders", switches)).status == 200


async def applicant(
    system: System, login: str = "anna", scope: str = SCOPE, *, consent: bool = True
) -> Applicant:
    await system.client.call("PUT", "/stand/esia", {"auto_login": login})
    params = system.authorization_parameters(
        scope=scope, permissions=encode_permissions([CONSENT]) if consent else ""
    )
    callback = back(await system.authorize(params))
    tokens = (await system.token(system.exchange(callback["code"], scope=scope))).json
    return Applicant(system, tokens["access_token"])
