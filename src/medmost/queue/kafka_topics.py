"""Kafka client settings, topic creation and error translation."""

import asyncio
import ssl
from collections.abc import Mapping
from contextlib import suppress
from typing import Any
from urllib.parse import unquote, urlsplit

import structlog
from aiokafka.admin import AIOKafkaAdminClient, NewTopic
from aiokafka.conn import create_conn, get_ip_port_afi
from aiokafka.errors import (
    AuthenticationFailedError,
    ClusterAuthorizationFailedError,
    GroupAuthorizationFailedError,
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
from medmost.queue.errors import (
    access_denied,
    connection_failed,
    permission_denied,
    queue_full,
    unsupported_mechanism,
)

log = structlog.get_logger()
NAME = "Kafka"
PORT = 9092
REPLICAS = 3
RETENTION_MS = 24 * 3600 * 1000
"""Message retention. A reference that is still needed is published again long before a day has passed."""
_ACCESS_ERRORS = (AuthenticationFailedError, SaslAuthenticationFailed)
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
    """Create missing topics, with as much replication as the number of brokers allows.

    An existing topic is used as it is, so an administrator can create the topics in advance.
    """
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
    finally:
        with suppress(*CLIENT_ERRORS):
            await asyncio.wait_for(admin.close(), deadline)


async def _create_topics(admin: AIOKafkaAdminClient, topics: list[NewTopic], deadline: float) -> None:
    """Create topics, ignoring those that another process has created concurrently."""
    response = await admin.create_topics(topics, timeout_ms=int(deadline * 1000))
    for error in response.topic_errors:
        error_class = for_code(error[1])
        if error_class in (TopicAuthorizationFailedError, ClusterAuthorizationFailedError):
            raise permission_denied(NAME, f"Create, Describe: topic {error[0]}")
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
    """Translate a connection error like `translate_error`, but find its cause first.

    aiokafka does not report why it could not connect to any broker, so connect to one broker directly to get
    the underlying error.
    """
    if isinstance(error, KafkaConnectionError):
        host, port, _ = get_ip_port_afi(settings["bootstrap_servers"][0])
        options = {name: value for name, value in settings.items() if name != "bootstrap_servers"}
        try:
            (await create_conn(host, port, request_timeout_ms=5000, **options)).close()
        except CLIENT_ERRORS as reason:
            return translate_error(reason)
    return translate_error(error)


def translate_error(error: BaseException, permission: str = "Describe") -> Transient:
    """Translate an aiokafka error. `permission` is the topic permission that the failed call needs."""
    if isinstance(error, TopicAuthorizationFailedError):
        return permission_denied(
            NAME, f"{permission}: topic {error.args[0] if error.args else 'queue.prefix'}"
        )
    if isinstance(error, GroupAuthorizationFailedError):
        return permission_denied(NAME, f"Read: group {error.args[0] if error.args else 'queue.prefix'}")
    if isinstance(error, ClusterAuthorizationFailedError):
        return permission_denied(NAME, "IdempotentWrite: cluster")
    if isinstance(error, UnsupportedSaslMechanismError):
        return unsupported_mechanism(NAME)
    if isinstance(error, _ACCESS_ERRORS):
        return access_denied(NAME)
    if type(error).__name__.startswith(_FULL_ERROR_PREFIXES):
        return queue_full(NAME)
    return connection_failed(NAME, error)
