# medmost with PostgreSQL and any number of workers. Profiles add a message broker and monitoring.
#
#   docker compose -f deploy/compose.yaml up -d                                        PostgreSQL, no broker
#   docker compose -f deploy/compose.yaml --profile rabbitmq --profile monitoring up -d
#   docker compose -f deploy/compose.yaml up -d --scale deliver=4
#
# First copy deploy/example.env to deploy/.env, fill it in, and create the configuration (`medmost init`) in MEDMOST_FOLDER.
# To rehearse with fictional patients, add compose.simulator.yaml.
name: medmost

x-medmost: &medmost
  image: ${MEDMOST_IMAGE:-medmost:0.13.0} # a new release has a new tag, so the old image remains for a rollback
  restart: unless-stopped # a frozen process exits by itself
  init: true # forwards signals and reaps the processes of secret and signing commands
  stop_grace_period: 60s # in-flight requests are completed
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  environment: &environment
    POSTGRES_PASSWORD: ${POSTGRES_PASSWORD:?see example.env}
    BROKER_PASSWORD: ${BROKER_PASSWORD:-}
    MEDMOST_STATE__URL: postgresql://medmost@postgresql/medmost
    MEDMOST_STATE__PASSWORD: env:POSTGRES_PASSWORD # outside the URL, so that it needs no percent-encoding
    MEDMOST_QUEUE__URL: ${MEDMOST_QUEUE_URL:-embedded:}
    MEDMOST_QUEUE__PASSWORD: ${BROKER_PASSWORD:+env:BROKER_PASSWORD}
    MEDMOST_CONSOLE__HOST: 0.0.0.0
    MEDMOST_CONSOLE__PUBLIC_URL: ${MEDMOST_PUBLIC_URL:?see example.env}
    # A reverse proxy on this host connects from the gateway of the Compose network.
    MEDMOST_CONSOLE__TRUSTED_PROXIES: '["${MEDMOST_GATEWAY:-172.30.88.1}"]'
    MEDMOST_NOTICES__DISK_PATHS: '["/mnt/postgresql"]'
  volumes:
    - ${MEDMOST_FOLDER:-./medmost}:/etc/medmost
    - ${MEDMOST_AUDIT_FOLDER:-/mnt/audit}:/mnt/audit # for journal.file
    # Mounted only to measure free space. The files belong to PostgreSQL's user, so medmost cannot read them.
    - postgresql:/mnt/postgresql:ro,nocopy
  depends_on:
    postgresql: {condition: service_healthy}

services:
  # One process serves the console and webhooks, polls and runs housekeeping. The others deliver, and take over if it stops.
  medmost:
    <<: *medmost
    build: {context: .., dockerfile: deploy/Dockerfile, target: production}
    command: [worker, --roles, "poll,receive,relay,schedule,audit,notify,console"]
    ports: ["127.0.0.1:8800:8800"] # for the reverse proxy in nginx/medmost.conf
    healthcheck:
      test: [CMD, python, -c, "import urllib.request as r; r.urlopen('http://127.0.0.1:8800/health/live', timeout=5)"]
      interval: 15s
      timeout: 6s
      retries: 4
      start_period: 24h # an upgrade can take long; the period ends with the first successful check

  deliver:
    <<: *medmost
    pull_policy: never # the service above builds or pulls the image
    command: [worker, --roles, "poll,relay,deliver,schedule"]
    environment: {<<: *environment, MEDMOST_METRICS__PORT: "8801"} # scraped by Prometheus
    deploy: {replicas: 2}

  postgresql:
    image: postgres:15
    restart: unless-stopped
    shm_size: 256m
    environment:
      POSTGRES_PASSWORD: ${POSTGRES_PASSWORD:?see example.env}
      POSTGRES_INITDB_ARGS: --data-checksums --locale=C.UTF-8
    command: [postgres, -c, max_connections=200, -c, shared_buffers=1GB, -c, max_wal_size=8GB, -c, wal_compression=on]
    volumes:
      - postgresql:/var/lib/postgresql/data
      - ./postgresql/init.sql:/docker-entrypoint-initdb.d/medmost.sql:ro # creates the unprivileged role
    healthcheck:
      test: [CMD, pg_isready, -h, 127.0.0.1, -U, medmost] # TCP is enabled only after init.sql has run
      interval: 5s
      retries: 12

  # MEDMOST_QUEUE_URL=amqp://medmost@rabbitmq/
  rabbitmq:
    profiles: [rabbitmq]
    image: rabbitmq:${RABBITMQ_VERSION:-4.2.0} # cannot be downgraded, and upgrades must not skip a minor version
    restart: unless-stopped
    hostname: rabbitmq # the name of its data directory
    # Compose evaluates ${NAME:?} even if the profile is disabled, so the container checks the password instead.
    entrypoint: [sh, -c, ': "$${RABBITMQ_DEFAULT_PASS:?set BROKER_PASSWORD in .env}"; exec docker-entrypoint.sh rabbitmq-server']
    environment:
      RABBITMQ_DEFAULT_USER: medmost
      RABBITMQ_DEFAULT_PASS: ${BROKER_PASSWORD:-}
    volumes: ["rabbitmq:/var/lib/rabbitmq"]

  # MEDMOST_QUEUE_URL=kafka://kafka:9092
  kafka:
    profiles: [kafka]
    image: apache/kafka:4.1.1
    restart: unless-stopped
    environment:
      KAFKA_NODE_ID: 1
      KAFKA_PROCESS_ROLES: broker,controller
      KAFKA_CONTROLLER_QUORUM_VOTERS: 1@kafka:9093
      KAFKA_CONTROLLER_LISTENER_NAMES: CONTROLLER
      KAFKA_LISTENERS: PLAINTEXT://:9092,CONTROLLER://:9093
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://kafka:9092
      KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT
      KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR: 1
      KAFKA_LOG_DIRS: /var/lib/kafka/data
    volumes: ["kafka:/var/lib/kafka/data"]

  prometheus:
    profiles: [monitoring]
    image: prom/prometheus:v3.5.0
    restart: unless-stopped
    ports: ["127.0.0.1:9090:9090"]
    volumes: ["./prometheus:/etc/prometheus:ro", "prometheus:/prometheus"]

  # Enter your mail server and recipients in alertmanager/alertmanager.yml.
  alertmanager:
    profiles: [monitoring]
    image: prom/alertmanager:v0.28.1
    restart: unless-stopped
    ports: ["127.0.0.1:9093:9093"]
    volumes: ["./alertmanager:/etc/alertmanager:ro", "alertmanager:/alertmanager"]

  grafana:
    profiles: [monitoring]
    image: grafana/grafana:12.1.0
    restart: unless-stopped
    ports: ["127.0.0.1:3000:3000"]
    entrypoint: [sh, -c, ': "$${GF_SECURITY_ADMIN_PASSWORD:?set GRAFANA_PASSWORD in .env}"; exec /run.sh']
    environment:
      GF_SECURITY_ADMIN_PASSWORD: ${GRAFANA_PASSWORD:-}
      GF_ANALYTICS_REPORTING_ENABLED: "false"
    volumes: ["./grafana/provisioning:/etc/grafana/provisioning:ro", "./grafana/dashboards:/var/lib/grafana/dashboards:ro", "grafana:/var/lib/grafana"]

networks:
  default:
    ipam:
      config:
        - subnet: ${MEDMOST_SUBNET:-172.30.88.0/24}
          gateway: ${MEDMOST_GATEWAY:-172.30.88.1}

volumes: {postgresql: {}, rabbitmq: {}, kafka: {}, prometheus: {}, alertmanager: {}, grafana: {}}
