"""What every client of a Kafka cluster is given, the topics it needs, and its troubles in words."""

from __future__ import annotations

import asyncio
import ssl
from collections.abc import Iterable, Mapping
from contextlib import suppress
from typing import Any
from urllib.parse import unquote, urlsplit

import structlog
from aiokafka.admin import AIOKafkaAdminClient, NewPartitions, NewTopic
from aiokafka.conn import create_conn, get_ip_port_afi
from aiokafka.errors import (
    AuthenticationFailedError,
    GroupAuthorizationFailedError,
    InvalidPartitionsError,
    KafkaConnectionError,
    KafkaError,
    SaslAuthenticationFailed,
    TopicAlreadyExistsError,
    TopicAuthorizationFailedError,
    UnsupportedSaslMechanismError,
    for_code,
)

from medmost.domain.errors import Transient
from medmost.queue.contract import TOPICS
from medmost.queue.errors import access_denied, broker_lost, queue_full

log = structlog.get_logger()
NAME = "Kafka"
PORT = 9092
REPLICAS = 3
RETENTION_MS = 24 * 3600 * 1000
"""A reference a day old has long been published again."""
_ACCESS = (
    AuthenticationFailedError,
    SaslAuthenticationFailed,
    UnsupportedSaslMechanismError,
    TopicAuthorizationFailedError,
    GroupAuthorizationFailedError,
)
FAILS = (KafkaError, ConnectionError, TimeoutError, OSError)
_FULL = (
    "RecordListTooLarge",
    "PolicyViolation",
    "ThrottlingQuotaExceeded",
    "NotEnoughReplicas",
    "KafkaStorageError",
)
"""What a broker that takes nothing more calls it."""


async def declare(settings: Mapping[str, Any], prefix: str, partitions: int, deadline: float) -> None:
    """Makes the topics that are missing, as safe as the number of brokers allows, and partitions that are."""
    admin = AIOKafkaAdminClient(request_timeout_ms=int(deadline * 1000), **settings)
    try:
        await asyncio.wait_for(admin.start(), deadline)
        there = set(await admin.list_topics())
        names = [f"{prefix}.{topic}" for topic in TOPICS]
        brokers = len((await admin.describe_cluster())["brokers"])
        replicas = min(REPLICAS, brokers)
        if replicas < REPLICAS:
            log.warning("fewer brokers than a safe installation has", brokers=brokers, wanted=REPLICAS)
        wanted = [(name, partitions) for name in names] + [(f"{prefix}.dead", 1)]
        missing = [
            NewTopic(name, parts, replicas, topic_configs=_settings(replicas))
            for name, parts in wanted
            if name not in there
        ]
        if missing:
            await _create(admin, missing, deadline)
        await _widen(
            admin, await admin.describe_topics([name for name in names if name in there]), partitions
        )
    finally:
        with suppress(*FAILS):
            await asyncio.wait_for(admin.close(), deadline)


async def _widen(admin: AIOKafkaAdminClient, found: Iterable[dict[str, Any]], partitions: int) -> None:
    """A topic that is gone is made by most brokers when somebody asks for it, with few partitions.

    More do no harm.
    """
    few = [
        str(topic["topic"])
        for topic in found
        if not topic["error_code"] and len(topic["partitions"]) < partitions
    ]
    if few:
        with suppress(InvalidPartitionsError):  # another process was quicker
            await admin.create_partitions({name: NewPartitions(partitions) for name in few})


async def _create(admin: AIOKafkaAdminClient, topics: list[NewTopic], deadline: float) -> None:
    """Another process may be doing the same."""
    answer = await admin.create_topics(topics, timeout_ms=int(deadline * 1000))
    for error in answer.topic_errors:
        kind = for_code(error[1])
        if error[1] and kind is not TopicAlreadyExistsError:
            raise kind(f"{error[0]} was not made")


def _settings(replicas: int) -> dict[str, str]:
    return {
        "min.insync.replicas": str(max(1, replicas - 1)),
        "unclean.leader.election.enable": "false",
        "cleanup.policy": "delete",
        "retention.ms": str(RETENTION_MS),
    }


def connection(url: str, context: ssl.SSLContext | None, mechanism: str) -> dict[str, Any]:
    """What every client of one cluster is given."""
    parts = urlsplit(url)
    who, _, hosts = parts.netloc.rpartition("@")
    name, _, password = who.partition(":")
    brokers = [_broker(host) for host in hosts.split(",") if host]
    settings: dict[str, Any] = {"bootstrap_servers": brokers, "client_id": "medmost"}
    if who:
        settings |= {"sasl_mechanism": mechanism}
        settings |= {"sasl_plain_username": unquote(name), "sasl_plain_password": unquote(password)}
    protocol = ("SASL_" if who else "") + ("SSL" if context is not None else "PLAINTEXT")
    if who and context is None:
        protocol = "SASL_PLAINTEXT"
    return settings | {"security_protocol": protocol, "ssl_context": context}


def _broker(written: str) -> str:
    """Gives `host:port`, with Kafka's usual port where none is written."""
    return written if urlsplit(f"//{written}").port else f"{written.rstrip(':')}:{PORT}"


async def explained(settings: Mapping[str, Any], error: BaseException) -> Transient:
    """As `trouble`. The client keeps to itself why no broker would talk to it: so one is asked once more."""
    if isinstance(error, KafkaConnectionError) and settings.get("sasl_mechanism"):
        host, port, _ = get_ip_port_afi(settings["bootstrap_servers"][0])
        options = {name: value for name, value in settings.items() if name != "bootstrap_servers"}
        try:
            (await create_conn(host, port, request_timeout_ms=5000, **options)).close()
        except FAILS as reason:
            return trouble(reason)
    return trouble(error)


def trouble(error: BaseException) -> Transient:
    if isinstance(error, _ACCESS):
        return access_denied(NAME)
    if type(error).__name__.startswith(_FULL):
        return queue_full(NAME)
    return broker_lost(NAME, type(error).__name__)
