"""Kafka client settings, topic creation and error translation."""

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
from medmost.queue.errors import access_denied, broker_unavailable, queue_full

log = structlog.get_logger()
NAME = "Kafka"
PORT = 9092
REPLICAS = 3
RETENTION_MS = 24 * 3600 * 1000
"""Message retention. A reference that is still needed is published again long before a day has passed."""
_ACCESS_ERRORS = (
    AuthenticationFailedError,
    SaslAuthenticationFailed,
    UnsupportedSaslMechanismError,
    TopicAuthorizationFailedError,
    GroupAuthorizationFailedError,
)
CLIENT_ERRORS = (KafkaError, ConnectionError, TimeoutError, OSError)
_FULL_ERROR_PREFIXES = (
    "RecordListTooLarge",
    "PolicyViolation",
    "ThrottlingQuotaExceeded",
    "NotEnoughReplicas",
    "KafkaStorageError",
)
"""Name prefixes of the errors that a broker returns if it cannot accept more messages."""


async def ensure_topics(settings: Mapping[str, Any], prefix: str, partitions: int, deadline: float) -> None:
    """Create missing topics and partitions, with as much replication as the number of brokers allows."""
    admin = AIOKafkaAdminClient(request_timeout_ms=int(deadline * 1000), **settings)
    try:
        await asyncio.wait_for(admin.start(), deadline)
        existing = set(await admin.list_topics())
        names = [f"{prefix}.{topic}" for topic in TOPICS]
        brokers = len((await admin.describe_cluster())["brokers"])
        replicas = min(REPLICAS, brokers)
        if replicas < REPLICAS:
            log.warning(
                "Kafka cluster has too few brokers for safe replication", brokers=brokers, wanted=REPLICAS
            )
        wanted = [(name, partitions) for name in names] + [(f"{prefix}.dead", 1)]
        missing = [
            NewTopic(name, partition_count, replicas, topic_configs=_topic_configs(replicas))
            for name, partition_count in wanted
            if name not in existing
        ]
        if missing:
            await _create_topics(admin, missing, deadline)
        await _add_partitions(
            admin, await admin.describe_topics([name for name in names if name in existing]), partitions
        )
    finally:
        with suppress(*CLIENT_ERRORS):
            await asyncio.wait_for(admin.close(), deadline)


async def _add_partitions(
    admin: AIOKafkaAdminClient, topics: Iterable[dict[str, Any]], partitions: int
) -> None:
    """Add partitions to topics that have too few.

    Most brokers automatically recreate a deleted topic with few partitions when a client requests it. A topic
    with more partitions than required is not a problem.
    """
    undersized = [
        str(topic["topic"])
        for topic in topics
        if not topic["error_code"] and len(topic["partitions"]) < partitions
    ]
    if undersized:
        with suppress(InvalidPartitionsError):  # another process added them first
            await admin.create_partitions({name: NewPartitions(partitions) for name in undersized})


async def _create_topics(admin: AIOKafkaAdminClient, topics: list[NewTopic], deadline: float) -> None:
    """Create topics, ignoring those that another process has created concurrently."""
    response = await admin.create_topics(topics, timeout_ms=int(deadline * 1000))
    for error in response.topic_errors:
        error_class = for_code(error[1])
        if error[1] and error_class is not TopicAlreadyExistsError:
            raise error_class(f"{error[0]} could not be created")


def _topic_configs(replicas: int) -> dict[str, str]:
    return {
        "min.insync.replicas": str(max(1, replicas - 1)),
        "unclean.leader.election.enable": "false",
        "cleanup.policy": "delete",
        "retention.ms": str(RETENTION_MS),
    }


def connection_settings(url: str, context: ssl.SSLContext | None, mechanism: str) -> dict[str, Any]:
    """Return the connection settings shared by all clients of the cluster at `url`."""
    parts = urlsplit(url)
    credentials, _, hosts = parts.netloc.rpartition("@")
    name, _, password = credentials.partition(":")
    brokers = [_with_default_port(host) for host in hosts.split(",") if host]
    settings: dict[str, Any] = {"bootstrap_servers": brokers, "client_id": "medmost"}
    if credentials:
        settings |= {"sasl_mechanism": mechanism}
        settings |= {"sasl_plain_username": unquote(name), "sasl_plain_password": unquote(password)}
    protocol = ("SASL_" if credentials else "") + ("SSL" if context is not None else "PLAINTEXT")
    if credentials and context is None:
        protocol = "SASL_PLAINTEXT"
    return settings | {"security_protocol": protocol, "ssl_context": context}


def _with_default_port(address: str) -> str:
    """Return `host:port`, using Kafka's default port if `address` has none."""
    return address if urlsplit(f"//{address}").port else f"{address.rstrip(':')}:{PORT}"


async def diagnose_error(settings: Mapping[str, Any], error: BaseException) -> Transient:
    """Translate a connection error like `trouble`, but detect authentication failures.

    aiokafka does not report why it could not connect to any broker. If SASL is configured, connect to one
    broker directly to get the underlying error.
    """
    if isinstance(error, KafkaConnectionError) and settings.get("sasl_mechanism"):
        host, port, _ = get_ip_port_afi(settings["bootstrap_servers"][0])
        options = {name: value for name, value in settings.items() if name != "bootstrap_servers"}
        try:
            (await create_conn(host, port, request_timeout_ms=5000, **options)).close()
        except CLIENT_ERRORS as reason:
            return trouble(reason)
    return trouble(error)


def trouble(error: BaseException) -> Transient:
    """Translate an aiokafka error into the corresponding `Transient` error."""
    if isinstance(error, _ACCESS_ERRORS):
        return access_denied(NAME)
    if type(error).__name__.startswith(_FULL_ERROR_PREFIXES):
        return queue_full(NAME)
    return broker_unavailable(NAME, type(error).__name__)
