# Three nodes, each of which is a broker and a controller:
#
#     docker compose -f container/compose.cluster.yaml up --build
#
# Clients on the host connect to localhost:9092, localhost:9192 and localhost:9292, and other
# containers to kafka-1:19092, kafka-2:19092 and kafka-3:19092.
name: minikafka-cluster

x-image: &image
  image: minikafka
  pull_policy: never
  # By default, Docker may wait 30 seconds before the first check.
  healthcheck: {test: [CMD, minikafka-health], interval: 1s, retries: 30}

x-settings: &settings
  KAFKA_PROCESS_ROLES: broker,controller
  KAFKA_CONTROLLER_QUORUM_VOTERS: 1@kafka-1:9093,2@kafka-2:9093,3@kafka-3:9093
  KAFKA_CONTROLLER_LISTENER_NAMES: CONTROLLER
  KAFKA_LISTENERS: PLAINTEXT://:19092,HOST://:9092,CONTROLLER://:9093
  KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: PLAINTEXT:PLAINTEXT,HOST:PLAINTEXT,CONTROLLER:PLAINTEXT
  KAFKA_DEFAULT_REPLICATION_FACTOR: "3"
  KAFKA_MIN_INSYNC_REPLICAS: "2"
  KAFKA_CREATE_TOPICS: orders:3:3

services:
  kafka-1:
    <<: *image
    build: ..
    ports: ["127.0.0.1:9092:9092"]
    volumes: ["data-1:/var/lib/kafka/data"]
    environment:
      <<: *settings
      KAFKA_NODE_ID: "1"
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://kafka-1:19092,HOST://localhost:9092

  kafka-2:
    <<: *image
    ports: ["127.0.0.1:9192:9092"]
    volumes: ["data-2:/var/lib/kafka/data"]
    environment:
      <<: *settings
      KAFKA_NODE_ID: "2"
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://kafka-2:19092,HOST://localhost:9192

  kafka-3:
    <<: *image
    ports: ["127.0.0.1:9292:9092"]
    volumes: ["data-3:/var/lib/kafka/data"]
    environment:
      <<: *settings
      KAFKA_NODE_ID: "3"
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://kafka-3:19092,HOST://localhost:9292

volumes:
  data-1:
  data-2:
  data-3:
