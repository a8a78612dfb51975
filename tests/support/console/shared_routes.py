"""Register the console's routes once per process. Litestar needs about 0.4 s to do it."""

from copy import copy
from functools import cache

from litestar import Litestar
from litestar.events import SimpleEventEmitter

from medmost.console import app as console_app

_build_once = cache(console_app.build_application)


def share_routes() -> None:
    """Make every console of this process use the same routes. Each console still has its own state."""
    console_app.build_application = copy_application


def copy_application(soap_paths: tuple[str, ...]) -> Litestar:
    """Return an application with the shared routes and its own lifespan."""
    application = copy(_build_once(soap_paths))
    application.asgi_router = copy(application.asgi_router)
    application.asgi_router.app = application
    application.event_emitter = SimpleEventEmitter([])
    return application
