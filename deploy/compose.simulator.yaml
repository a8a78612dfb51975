# A rehearsal with the simulator and fictional patients. It has its own containers, volumes and configuration.
#
#   export COMPOSE_FILE=compose.yaml:compose.simulator.yaml
#
# medmost accepts the simulator only on loopback addresses, so these containers use the host's network. They
# listen on 127.0.0.1: the console on port 8800, Gosuslugi on 8801, EMIAS on 8802 and PostgreSQL on 8805.
name: medmost-rehearsal

x-rehearsal: &rehearsal
  network_mode: host
  ports: !reset []
  environment:
    MEDMOST_STATE__URL: postgresql://medmost@127.0.0.1:8805/medmost
    MEDMOST_QUEUE__URL: "embedded:"
    MEDMOST_CONSOLE__HOST: 127.0.0.1
    MEDMOST_CONSOLE__PUBLIC_URL: http://127.0.0.1:8800
    MEDMOST_METRICS__PORT: "8806"
  volumes: !override ["configuration:/etc/medmost", "postgresql:/mnt/postgresql:ro,nocopy"]
  depends_on:
    simulator: {condition: service_healthy}

services:
  simulator:
    image: medmost-simulator
    build: {context: .., dockerfile: deploy/Dockerfile}
    init: true
    network_mode: host
    cap_drop: [ALL]
    entrypoint: [medmost-stand, --people, "30", --state, /home/medmost/state, --write-config, /etc/medmost]
    volumes: ["configuration:/etc/medmost", "simulator:/home/medmost"]
    healthcheck:
      test: [CMD, python, -c, "import urllib.request as r; r.urlopen('http://127.0.0.1:8802/health', timeout=5)"]
      interval: 5s
      start_period: 60s

  medmost: *rehearsal

  deliver:
    <<: *rehearsal
    deploy: {replicas: 1}

  postgresql:
    ports: ["127.0.0.1:8805:5432"]

networks:
  default: !override {}

volumes: {configuration: {}, simulator: {}}
