"""The commands of docs/en/city.md, on a real primary and a synchronous standby."""

import json
import re
import shlex
from pathlib import Path

import pytest

from support.documented_commands import shell_blocks
from support.e2e.guides import read_guide
from support.e2e.processes import Systems, command, simulator_process, until
from support.e2e.production import (
    CONSOLE_ROLES,
    TIMEOUT_SECONDS,
    Load,
    add_host,
    link_and_migrate,
    running,
    worker,
)
from support.standby import PRIMARY, STANDBY, Cluster, cluster

BACKUP = "archive/base"


def block(containing: str) -> str:
    [code] = [code for code in shell_blocks(read_guide("city")) if containing in code]
    return code


async def succeed(systems: Systems, line: str) -> str:
    result = await command(systems, *shlex.split(line)[1:], within=TIMEOUT_SECONDS)
    assert result.code == 0, f"{line}: {result}"
    return result.out


async def add_standby(servers: Cluster) -> None:
    async def is_synchronous() -> bool:
        return bool(servers.sql(PRIMARY, "SELECT 1 FROM pg_stat_replication WHERE sync_state = 'quorum'"))

    primary = f"host=127.0.0.1 port={servers.ports[PRIMARY]}"
    servers.shell(STANDBY, block("--write-recovery-conf"), PRIMARY=primary, STANDBY="db2")
    for name in (PRIMARY, STANDBY):
        servers.shell(name, block("synchronous_standby_names"))
    await until(is_synchronous, "the standby to become synchronous", TIMEOUT_SECONDS)


def recover(servers: Cluster, names: tuple[str, ...], backup: str, target: str, timeline: str) -> str:
    """Recover the primary, and return the time of its last transaction that the manual prints."""
    for name in names:
        servers.shell(name, block("pg_ctl stop"))
    output = servers.shell(PRIMARY, block("recovery.signal"), BACKUP=backup, TARGET=target, TIMELINE=timeline)
    return output.splitlines()[-1].partition("last completed transaction was at log time ")[2]


@pytest.mark.slow
def test_later_recoveries_reach_their_targets() -> None:
    with cluster(with_standby=False) as servers:

        def commit(name: str) -> str:
            """Commit a row, and return a time between that commit and the next."""
            servers.sql(PRIMARY, f"INSERT INTO step VALUES ('{name}')")  # noqa: S608  # a constant
            return servers.sql(PRIMARY, "SELECT now()::text")

        def rows() -> list[str]:
            return servers.sql(PRIMARY, "SELECT array_agg(name) FROM step")

        def is_between(start: str, time: str, end: str) -> bool:
            return servers.sql(PRIMARY, f"SELECT '{time}'::timestamptz BETWEEN '{start}' AND '{end}'")

        servers.shell(PRIMARY, block("archive_mode"))
        servers.sql(PRIMARY, "CREATE TABLE step (name text)")
        servers.shell(PRIMARY, block("pg_verifybackup"), BACKUP=BACKUP)
        too_early, target, _ = map(commit, ("first", "second", "mistake"))
        recover(servers, (PRIMARY,), BACKUP, too_early, "latest")
        assert rows() == ["first"]
        commit("discarded")
        control = servers.shell(PRIMARY, 'pg_controldata "$PGDATA".before-*')
        [timeline] = re.findall(r"checkpoint's TimeLineID: +(\d+)", control)

        # The wrong timeline raises no error. Only the printed time shows it.
        assert not is_between(too_early, recover(servers, (PRIMARY,), BACKUP, target, "latest"), target)
        assert rows() == ["first"]
        assert is_between(too_early, recover(servers, (PRIMARY,), BACKUP, target, timeline), target)
        assert rows() == ["first", "second"]

        servers.shell(PRIMARY, block("pg_verifybackup"), BACKUP=f"{BACKUP}-new")
        target, _ = map(commit, ("third", "mistake"))
        recover(servers, (PRIMARY,), f"{BACKUP}-new", target, "latest")
        assert rows() == ["first", "second", "third"]


def test_both_languages_have_the_same_commands() -> None:
    assert shell_blocks(read_guide("city", "ru")) == shell_blocks(read_guide("city")) != []


@pytest.mark.slow
@pytest.mark.release
@pytest.mark.timeout(900)
async def test_recovery_to_a_point_in_time_loses_no_change_or_withdrawal(tmp_path: Path) -> None:
    with cluster(with_standby=False) as servers:
        servers.shell(PRIMARY, block("archive_mode"))
        await add_standby(servers)
        async with simulator_process(tmp_path, people=10, seed=44) as systems:
            systems.environ["MEDMOST_STATE__URL"] = servers.url
            await succeed(systems, "medmost key people")
            other_host = add_host(systems, "other")
            servers.shell(
                PRIMARY, block("autovacuum"), DATABASE_URL=f"{servers.url}?target_session_attrs=read-write"
            )
            withdrawn, *linked = await link_and_migrate(systems)
            links = json.loads(await succeed(systems, "medmost link list --json"))
            [link_id] = [link["id"] for link in links if link["policy_number"].endswith(withdrawn[-4:])]
            load = Load(systems, linked)
            async with load.applied(), running(worker(systems, "lost", CONSOLE_ROLES)):
                output = servers.shell(PRIMARY, block("pg_verifybackup"), BACKUP=BACKUP)
                assert f"`{output.strip()}`" in read_guide("city")
                await load.continues(1)
                too_early = servers.sql(PRIMARY, "SELECT now()::text")
                await succeed(systems, "medmost pause slot --reason before-target")  # only the archive has it
                await succeed(systems, "medmost resume slot")
                target = servers.sql(PRIMARY, "SELECT now()::text")
                await load.is_delivered()
                await succeed(other_host, f"medmost link revoke {link_id}")
                await succeed(systems, "medmost pause slot --reason after-target")
            servers.sql(PRIMARY, "DROP TABLE pair CASCADE")

            active_links = "SELECT COUNT(*) FROM link WHERE state = 'active'"
            for time, timeline in ((too_early, "latest"), (target, "1")):
                recover(servers, (PRIMARY, STANDBY), BACKUP, time, timeline)
                await add_standby(servers)
                assert servers.sql(PRIMARY, active_links) == len(linked) + 1
                for host in (systems, other_host):
                    await succeed(host, block("medmost database restored"))
                await succeed(systems, "medmost sync")

            restore = read_guide("backup").partition("\n## Restore\n")[2].partition("\n## ")[0]
            after_start = "".join(shell_blocks(restore)).split("systemctl start medmost\n")[1]
            async with running(worker(systems, "recovered", CONSOLE_ROLES)):
                assert servers.sql(PRIMARY, active_links) == len(linked)
                for line in after_start.splitlines():
                    await succeed(systems, line)
                everyone = Load(systems, [withdrawn, *linked])  # a withdrawal leaves the earlier copies
                everyone.changes = load.changes
                await everyone.verify()
                journal = await succeed(systems, "medmost journal export")
            assert ("before-target" in journal, "after-target" in journal) == (True, False)
