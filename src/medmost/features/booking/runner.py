"""Booking as part of `medmost run`: the door for КУ ФЭР, and the end of calls that nobody answers."""

from __future__ import annotations

import asyncio
import contextlib
from typing import Final

from medmost.app import TEMPLATES, App, soap_client
from medmost.auth.throttle import Guesses
from medmost.domain.record import Side
from medmost.features.booking.book import Bookings
from medmost.features.booking.codes import load_codes
from medmost.features.booking.directory import Directory, load_posts
from medmost.features.booking.endpoint import FerDoor
from medmost.features.booking.protocol import Dialect
from medmost.systems.soap.envelope import Templates

SWEEP_SECONDS: Final = 2.0


class Booking:
    """What answers the hub, where visits go to Gosuslugi by it."""

    def __init__(self, app: App) -> None:
        """Raises Fatal for tables that cannot be read."""
        self._app, self.settings = app, app.config.systems.gosuslugi.fer
        folder = app.config.folder
        deliverer, own = app.engine.deliverers[Side.EMIAS], folder / TEMPLATES
        self.directory = Directory(app.context, load_posts(folder / "kinds"))
        self.bookings = Bookings(
            app.context, app.database, self.directory, deliverer, app.bell,
            basis=app.config.legal.booking_basis,
        )  # fmt: skip
        self._forward = soap_client(app.config, self.settings.forward) if self.settings.forward else None
        self.door = FerDoor(
            app.context,
            app.database,
            self.settings,
            self.directory,
            self.bookings,
            Dialect(Templates(own), load_codes(own)),
            Guesses(app.context.clock.now),
            self._forward,
        )

    async def run(self, stop: asyncio.Event) -> None:
        """Answers "no" for calls whose process has died, at the start and as long as medmost runs."""
        await self.bookings.sweep(alone=not self._app.database.shared)
        while not stop.is_set():
            with contextlib.suppress(TimeoutError):
                await asyncio.wait_for(stop.wait(), SWEEP_SECONDS)
            await self.bookings.sweep()

    async def close(self) -> None:
        """Waits for what goes on behind the answers. No call may come any more."""
        await self.door.close()
        await self.bookings.close()
        if self._forward is not None:
            await self._forward.close()
