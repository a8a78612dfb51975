"""Statistics on citizens' booking and cancellation requests."""

from datetime import datetime, timedelta

from medmost.app import App
from medmost.domain.errors import Fatal
from medmost.domain.values.moscow_time import MOSCOW
from medmost.features.federal.booking.directory import Directory
from medmost.features.federal.booking.posts import load_posts
from medmost.features.federal.booking.schemas import BookingCount, Bookings, ShowBookings
from medmost.store.channels import bookings
from medmost.store.transaction import Transaction
from medmost.translation import gettext as _


async def show_bookings(app: App, request: ShowBookings) -> Bookings:
    """Return the statistics for one day. Raise Fatal MM-CLI-DAY if the date is invalid."""
    try:
        now = datetime.fromtimestamp(app.context.clock.now(), MOSCOW)
        day = datetime.fromisoformat(request.day or f"{now:%Y-%m-%d}").replace(tzinfo=MOSCOW)
    except ValueError:
        raise Fatal("MM-CLI-DAY", _("expected a date such as 2026-12-24")) from None
    since = day.timestamp()
    until = (day + timedelta(days=1)).timestamp()
    directory = Directory(app.context, load_posts(app.config.folder / "kinds"))

    def read(tx: Transaction) -> Bookings:
        counts = [BookingCount(*row) for row in bookings.counts(tx, since, until)]
        called_off = bookings.count_rolled_back(tx, since, until)
        return Bookings(f"{day:%Y-%m-%d}", counts, called_off, directory.without_post(tx))

    return await app.database.read(read)
