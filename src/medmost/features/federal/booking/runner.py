"""Run booking as part of `medmost run`: the КУ ФЭР endpoint and the cleanup of abandoned calls."""

from typing import Final

from medmost.app import TEMPLATES_DIR, App, soap_client
from medmost.auth.throttle import AttemptThrottle
from medmost.domain.record import Side
from medmost.features.federal.booking.book import BookingHandler
from medmost.features.federal.booking.codes import load_codes
from medmost.features.federal.booking.directory import Directory
from medmost.features.federal.booking.endpoint import FerEndpoint
from medmost.features.federal.booking.posts import load_posts
from medmost.features.federal.booking.protocol import ResponseRenderer
from medmost.systems.soap.client import BOOKING_SERVICE
from medmost.systems.soap.envelope import Templates

SWEEP_SECONDS: Final = 2.0


class BookingRunner:
    """The components that serve the hub if visits use the `fer` channel."""

    def __init__(self, app: App) -> None:
        """Create the components. Raise Fatal if a code table cannot be read."""
        self._app = app
        self._has_swept = False
        self.settings = app.config.systems.gosuslugi.fer
        config_dir = app.config.folder
        deliverer = app.engine.deliverers[Side.EMIAS]
        templates_dir = config_dir / TEMPLATES_DIR
        self.directory = Directory(
            app.context,
            load_posts(config_dir / "kinds"),
            attached_only=self.settings.attached_only,
            one_per_position=self.settings.one_visit_per_position,
        )
        self.bookings = BookingHandler(
            app.context,
            app.database,
            self.directory,
            deliverer,
            app.wakeup,
            connections=app.config.systems.emias.in_flight,
            basis=app.config.legal.booking_basis,
        )
        self._forward = (
            soap_client(app.config, BOOKING_SERVICE, self.settings.forward) if self.settings.forward else None
        )
        self.endpoint = FerEndpoint(
            app.context,
            app.database,
            self.settings,
            directory=self.directory,
            bookings=self.bookings,
            dialect=ResponseRenderer(Templates(templates_dir), load_codes(templates_dir)),
            guesses=AttemptThrottle(app.context.clock.now),
            forward=self._forward,
            metrics=app.metrics,
        )

    async def sweep(self) -> None:
        """Mark the calls of dead processes as lost. When the only process starts, these are all calls."""
        only_process = not self._has_swept and not self._app.database.shared
        self._has_swept = True
        await self.bookings.sweep(only_process=only_process)

    async def close(self) -> None:
        """Wait for background work to finish. The endpoint must no longer receive requests."""
        await self.endpoint.close()
        await self.bookings.close()
        if self._forward is not None:
            await self._forward.close()
