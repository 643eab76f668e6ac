# Three gateways and a Kafka cluster of three brokers, all on one machine: to try a cluster, not
# to run one. It needs Docker Compose 2.23.1 or newer. From the top of the repository:
#   docker compose -f docs/deploy/compose.yaml up
# The gateways answer on the ports 8080, 8081 and 8082 of this machine, and a retry may go to any
# of them. Only this machine can reach them, which is why they run without access control.
x-kafka: &kafka
  image: docker.io/apache/kafka:4.2.2 # not 4.3 or 4.4.0, see docs/cluster.md
  environment: &broker
    CLUSTER_ID: b25jZWxvZy1vbmNlbG9nLQ
    KAFKA_PROCESS_ROLES: broker,controller
    KAFKA_CONTROLLER_QUORUM_VOTERS: 1@kafka-1:9093,2@kafka-2:9093,3@kafka-3:9093
    KAFKA_LISTENERS: PLAINTEXT://:9092,CONTROLLER://:9093
    KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT
    KAFKA_CONTROLLER_LISTENER_NAMES: CONTROLLER
    KAFKA_LOG_DIRS: /var/lib/kafka/data
    KAFKA_DEFAULT_REPLICATION_FACTOR: 3
    KAFKA_MIN_INSYNC_REPLICAS: 2
    KAFKA_AUTO_CREATE_TOPICS_ENABLE: "false"
    KAFKA_PRODUCER_ID_EXPIRATION_MS: 604800000 # see docs/cluster.md

x-oncelog: &oncelog
  image: oncelog
  command: [serve, --insecure, --allow-host, localhost]
  environment:
    ONCELOG_KAFKA: kafka-1:9092,kafka-2:9092,kafka-3:9092
    ONCELOG_KAFKA_MAX_KEYS: "2000000" # half of a broker's default heap, see docs/scale.md
    ONCELOG_SECRET_KEY_FILE: /secret.key
  configs: [{source: secret-key, target: /secret.key}]
  restart: on-failure
  # The image says how to check its health.
  depends_on: [kafka-1, kafka-2, kafka-3]

services:
  kafka-1:
    <<: *kafka
    environment: {<<: *broker, KAFKA_NODE_ID: 1, KAFKA_ADVERTISED_LISTENERS: "PLAINTEXT://kafka-1:9092"}
    volumes: [kafka-1:/var/lib/kafka/data]
  kafka-2:
    <<: *kafka
    environment: {<<: *broker, KAFKA_NODE_ID: 2, KAFKA_ADVERTISED_LISTENERS: "PLAINTEXT://kafka-2:9092"}
    volumes: [kafka-2:/var/lib/kafka/data]
  kafka-3:
    <<: *kafka
    environment: {<<: *broker, KAFKA_NODE_ID: 3, KAFKA_ADVERTISED_LISTENERS: "PLAINTEXT://kafka-3:9092"}
    volumes: [kafka-3:/var/lib/kafka/data]

  oncelog-1:
    <<: *oncelog
    build: {context: ../.., dockerfile: docs/deploy/Containerfile}
    ports: ["127.0.0.1:8080:8080"]
  oncelog-2: {<<: *oncelog, ports: ["127.0.0.1:8081:8080"]}
  oncelog-3: {<<: *oncelog, ports: ["127.0.0.1:8082:8080"]}

# All gateways need the same secret key. This one is public, so it is only for trying.
configs:
  secret-key: {content: only-for-trying-only-for-trying-only-for-trying}

volumes: {kafka-1: , kafka-2: , kafka-3: }
