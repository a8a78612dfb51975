"""The commands of docs/en/city.md, on a real primary and a synchronous standby."""

from __future__ import annotations

import json
import shlex
from pathlib import Path

import pytest

from support.documented_commands import shell_blocks
from support.e2e.guides import read_guide
from support.e2e.processes import Systems, command, simulator_process, until
from support.e2e.production import CONSOLE_ROLES, TIMEOUT_SECONDS, Load, link_and_migrate, running, worker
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
                await succeed(systems, "medmost pause slot --reason before-target")  # only the archive has it
                await succeed(systems, "medmost resume slot")
                target = servers.sql(PRIMARY, "SELECT now()::text")
                await load.is_delivered()
                await succeed(systems, f"medmost link revoke {link_id}")
                await succeed(systems, "medmost pause slot --reason after-target")
            servers.sql(PRIMARY, "DROP TABLE pair CASCADE")

            for name in (PRIMARY, STANDBY):
                servers.shell(name, block("pg_ctl stop"))
            servers.shell(PRIMARY, block("recovery.signal"), BACKUP=BACKUP, TARGET=target)
            assert "archive recovery complete" in servers.shell(PRIMARY, 'cat "$PGDATA.log"')
            await add_standby(servers)
            active_links = "SELECT COUNT(*) FROM link WHERE state = 'active'"
            assert servers.sql(PRIMARY, active_links) == len(linked) + 1
            await succeed(systems, block("medmost database restored"))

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
