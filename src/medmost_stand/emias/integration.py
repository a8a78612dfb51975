"""The web page for managing integration points, their credentials and their webhooks.

The page is the simulator's own model.
"""

from aiohttp import web

from medmost_stand.clock import OffsetClock
from medmost_stand.data.rejection import RequestRejected
from medmost_stand.data.schema import COLLECTIONS
from medmost_stand.data.storage import Storage
from medmost_stand.emias.integration_api import IntegrationApi
from medmost_stand.emias.points import Points
from medmost_stand.emias.staff_auth import StaffAuth
from medmost_stand.server.call import Call
from medmost_stand.server.screens import Form, PageRenderer
from medmost_stand.webhooks.subscriptions import Subscriptions

HOOK_FIELDS = ("url", "secret")


class IntegrationPage:
    """The handlers of the integration page.

    A secret or key is displayed only in the response to the request that creates it.
    """

    def __init__(
        self,
        api: IntegrationApi,
        points: Points,
        subscriptions: Subscriptions,
        *,
        storage: Storage,
        clock: OffsetClock,
        screens: PageRenderer,
        staff_auth: StaffAuth,
    ) -> None:
        self._api = api
        self._points = points
        self._subscriptions = subscriptions
        self._storage = storage
        self._clock = clock
        self._screens = screens
        self._staff_auth = staff_auth

    async def page(self, call: Call) -> web.Response:
        """Render the user's points and the registration form."""
        return self._render(call)

    async def register(self, call: Call) -> web.Response:
        """Register a point. A new point also receives a client secret and its first API key."""
        fields: Form = {}
        try:
            fields = await self._screens.form(call)
            client_id = fields.get("client_id", "")
            organization = {name: fields.get(name, "") for name in ("name", "ogrn", "inn")}
            body = {"name": fields.get("title") or client_id, "organization": organization}
            _, new = self._points.put(call.client, client_id, body)
            credentials = {}
            if new:
                credentials = {"client_secret": self._points.new_secret(call.client, client_id)}
                credentials["api_key"] = self._points.new_key(call.client, client_id)[1]
            await self._storage.committed()
        except RequestRejected as rejection:
            return self._render(call, 422, problem=rejection.text, values=fields)
        return self._render(call, credentials=credentials | {"client_id": client_id})

    async def secret(self, call: Call) -> web.Response:
        """Generate a client secret and invalidate the previous one."""
        try:
            await self._screens.form(call)
            plain = self._points.new_secret(call.client, call.id)
            await self._storage.committed()
        except RequestRejected as rejection:
            return self._render(call, 422, problem=rejection.text)
        return self._render(call, credentials={"client_id": call.id, "client_secret": plain})

    async def key(self, call: Call) -> web.Response:
        """Add an API key. The existing keys remain valid."""
        try:
            await self._screens.form(call)
            _, plain = self._points.new_key(call.client, call.id)
            await self._storage.committed()
        except RequestRejected as rejection:
            return self._render(call, 422, problem=rejection.text)
        return self._render(call, credentials={"client_id": call.id, "api_key": plain})

    async def drop_key(self, call: Call, fields: Form) -> web.Response:
        """Revoke an API key."""
        self._points.drop_key(call.client, call.id, fields.get("key", ""))
        await self._storage.committed()
        return self._screens.redirect_with_message(call, "/integration", "Ключ отозван")

    async def hook(self, call: Call, fields: Form) -> web.Response:
        """Subscribe a URL to change notifications."""
        point = self._points.own(call.client, call.id)
        body = {name: fields.get(name, "") for name in HOOK_FIELDS} | {"collections": list(COLLECTIONS)}
        self._subscriptions.put(point.client_id, body, self._clock.seconds())
        await self._storage.committed()
        return self._screens.redirect_with_message(call, "/integration", "Уведомления подключены")

    async def drop_hook(self, call: Call, fields: Form) -> web.Response:
        """Delete a webhook subscription."""
        point = self._points.own(call.client, call.id)
        self._subscriptions.remove(point.client_id, fields.get("hook", ""))
        await self._storage.committed()
        return self._screens.redirect_with_message(call, "/integration", "Уведомления отключены")

    def _render(self, call: Call, status: int = 200, **values: object) -> web.Response:
        values = {"credentials": None, "values": {}, "problem": None} | values
        user = self._staff_auth.current_user(call)
        points = self._api.describe_points(call.client)
        return self._screens.render(call, "integration.html", status, user=user, points=points, **values)
