"""The POST routes that are not actions."""

from support.console.actions import Case

CASES: list[Case] = []
EXEMPT = {
    **dict.fromkeys(
        (
            "/documents/search",
            "/exports/{what:str}",
            "/journal/verify",
            "/links/search",
            "/mappings/{kind:str}/try",
            "/runs/{what:str}/{id_:int}/report",
            "/search",
            "/systems",
        ),
        "only reads",
    ),
    **dict.fromkeys(("/link/leave", "/sign-in", "/sign-in/again", "/sign-out"), "signs in or out"),
    "/hooks/{side:str}": "receives webhooks",
}
