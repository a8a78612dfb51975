"""Three-node RabbitMQ and Kafka clusters on loopback. A cluster's entry has one entry per node in `nodes`."""

import base64
import os
import secrets
import uuid
from collections.abc import Callable, Mapping
from pathlib import Path

from servers.single_nodes import HEALTH_CHECKS, USER, kafka_java, start_epmd
from servers.startup import Entry, execute, free_port, make_home, program_path, serve, unprivileged, wait

NODES = 3


def _add_node(entry: Entry, broker: str) -> Entry:
    home = Path(entry["home"], str(len(entry["nodes"])))
    home.mkdir()
    os.chown(home, home.parent.stat().st_uid, home.parent.stat().st_gid)
    node = {"name": f"{broker}-{home.name}", "broker": broker, "home": str(home), "port": free_port()}
    entry["nodes"].append(node | {"processes": []})
    return entry["nodes"][-1]


def _wait_for(node: Entry, folder: Path) -> None:
    wait(node["name"], folder, node, HEALTH_CHECKS[node["broker"]])


def _hosts(entry: Entry) -> str:
    return ",".join(f"127.0.0.1:{node['port']}" for node in entry["nodes"])


def _start_rabbitmq(folder: Path, entry: Entry) -> None:
    server = program_path("rabbitmq-server", "RabbitMQ", "/usr/lib/rabbitmq/bin")
    run_as = unprivileged()
    home = make_home("rabbitmq", run_as)
    entry |= {"home": str(home), "nodes": []}
    epmd_environ = start_epmd("rabbitmq_cluster", folder, entry, run_as)
    nodes = [_add_node(entry, "rabbitmq") for _ in range(NODES)]
    names = [f"medmost{node['port']}@localhost" for node in nodes]
    password = secrets.token_hex(16)
    entry["url"] = f"amqp://{USER}:{password}@{_hosts(entry)}/"
    # With `pause_minority`, a frozen node never sees that it is alone, so it stays partitioned.
    shared = (
        f"default_user = {USER}\ndefault_pass = {password}\nloopback_users = none\n"
        "log.console = true\nlog.file = false\ndisk_free_limit.absolute = 50MB\n"
        "distribution.listener.interface = 127.0.0.1\ncluster_partition_handling = autoheal\n"
        "cluster_formation.peer_discovery_backend = classic_config\n"
    )
    shared += "".join(f"cluster_formation.classic_config.nodes.{i} = {n}\n" for i, n in enumerate(names, 1))
    (home / "enabled_plugins").write_text("[].\n")
    for node, name in zip(nodes, names, strict=True):  # in turn, so that each joins the first
        config = Path(node["home"], "rabbitmq.conf")
        config.write_text(f"{shared}listeners.tcp.1 = 127.0.0.1:{node['port']}\n")
        environ = epmd_environ | {
            "RABBITMQ_NODENAME": name,
            "RABBITMQ_DIST_PORT": str(free_port()),
            "RABBITMQ_MNESIA_BASE": f"{node['home']}/mnesia",
            "RABBITMQ_LOG_BASE": f"{node['home']}/log",
            "RABBITMQ_CONFIG_FILE": str(config),
            "RABBITMQ_ENABLED_PLUGINS_FILE": str(home / "enabled_plugins"),
            "RABBITMQ_CONF_ENV_FILE": os.devnull,
        }
        serve(node, [server], folder / f"{node['name']}.log", environ=environ, cwd=node["home"], **run_as)
        _wait_for(node, folder)


def _start_kafka(folder: Path, entry: Entry) -> None:
    server = kafka_java("kafka.Kafka", memory="512m")
    entry |= {"home": str(make_home("kafka", {})), "nodes": []}
    nodes = [_add_node(entry, "kafka") for _ in range(NODES)]
    entry["url"] = f"kafka://{_hosts(entry)}"
    controllers = [f"127.0.0.1:{free_port()}" for _ in nodes]
    cluster = base64.urlsafe_b64encode(uuid.uuid4().bytes).decode().rstrip("=")
    for number, node in enumerate(nodes):
        listener = f"PLAINTEXT://127.0.0.1:{node['port']}"
        settings = {
            "process.roles": "broker,controller",
            "node.id": number,
            "controller.quorum.voters": ",".join(f"{i}@{address}" for i, address in enumerate(controllers)),
            "controller.listener.names": "CONTROLLER",
            "listeners": f"{listener},CONTROLLER://{controllers[number]}",
            "advertised.listeners": listener,
            "log.dirs": f"{node['home']}/data",
            "offsets.topic.num.partitions": 4,
            "group.initial.rebalance.delay.ms": 0,
        }
        config = Path(node["home"], "server.properties")
        config.write_text("".join(f"{name}={value}\n" for name, value in settings.items()))
        arguments = ("format", f"--cluster-id={cluster}", "-c", str(config))
        execute(kafka_java("kafka.tools.StorageTool", *arguments), "Kafka's format")
        serve(node, [*server, str(config)], folder / f"{node['name']}.log", cwd=node["home"])
    for node in nodes:  # a node responds only once a majority runs
        _wait_for(node, folder)


STARTS: Mapping[str, Callable[[Path, Entry], None]] = {
    "rabbitmq_cluster": _start_rabbitmq,
    "kafka_cluster": _start_kafka,
}
