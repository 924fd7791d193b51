# One broker, the schema registry and the web console:
#
#     docker compose -f container/compose.yaml up --build
#
# Clients on the host connect to localhost:9092, and other containers to kafka:19092. The console
# prints a URL with localhost, which contains an access token.
name: minikafka

x-image: &image
  image: minikafka
  pull_policy: never
  # By default, Docker may wait 30 seconds before the first check.
  healthcheck: {test: [CMD, minikafka-health], interval: 1s, retries: 30}

services:
  kafka:
    <<: *image
    build: ..
    ports: ["127.0.0.1:9092:9092"]
    volumes: ["data:/var/lib/kafka/data"]
    environment:
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://kafka:19092,HOST://localhost:9092
      KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: PLAINTEXT:PLAINTEXT,HOST:PLAINTEXT
      KAFKA_CREATE_TOPICS: orders:3:1

  registry:
    <<: *image
    command: minikafka registry -b kafka:19092 --host 0.0.0.0
    ports: ["127.0.0.1:8081:8081"]
    depends_on:
      kafka: {condition: service_healthy}

  console:
    <<: *image
    command: minikafka console -b kafka:19092 --host 0.0.0.0 --schema-registry http://registry:8081
    ports: ["127.0.0.1:9080:9080"]
    depends_on:
      registry: {condition: service_healthy}

volumes:
  data:
