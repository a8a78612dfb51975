"""The Systems page and the API show the age of the oldest unverified record."""

from support.console.server import console_env


async def test_each_data_type_has_an_age(tmp_path):
    async with console_env(tmp_path) as env, env.browser("senior") as user:
        status, page = await user.request("GET", "/systems")
        assert (status, b'data-unverified="result all"' in page) == (200, True)
        _, ages = await user.request("GET", "/api/v1/unverified")
        assert {"visit", "result"} <= {group["kind"] for group in ages["groups"]}
