"""The on-demand health check that decides whether a bare error came from the system or from a gateway."""

from medmost.domain.errors import Transient
from medmost.systems.http.gateway import ApiCheck
from medmost.translation import verbatim


async def test_each_later_call_checks_the_api_again():
    is_up = iter([True, False, True])

    async def probe():
        if not next(is_up):
            raise Transient("MM-SYS-UNREACHABLE", verbatim("down"))

    check = ApiCheck(probe)
    assert [await check.responds(float("inf")) for _ in range(3)] == [True, False, True]
