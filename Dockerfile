# An image that replaces confluentinc/cp-kafka, apache/kafka and bitnami/kafka: docs/getting-started/containers.md.
# BASE can be any Debian image that has python3.15 with its venv module.
ARG BASE=docker.io/library/python:3.15-slim-bookworm

FROM ${BASE} AS build
RUN apt-get update && apt-get install --yes --no-install-recommends binutils
COPY pyproject.toml README.md LICENSE NOTICE /src/
COPY clients /src/clients
COPY minikafka /src/minikafka
# The wheels of aiohttp, fastavro and uvloop contain tens of megabytes of debugging symbols.
RUN python3.15 -m venv /opt/minikafka \
    && /opt/minikafka/bin/pip install --no-cache-dir \
        '/src[avro,console,json-schema,opentelemetry,protobuf,registry,security]' \
    && /opt/minikafka/bin/pip uninstall --yes pip \
    && cd /opt/minikafka/lib/python3*/site-packages \
    && find aiohttp fastavro uvloop -name '*.so' -exec strip --strip-debug {} +

FROM ${BASE}
# Health checks call these tools. Python's image has no bytecode for the standard library, and a
# user other than root cannot write it, so every start would compile it again.
RUN apt-get update \
    && apt-get install --yes --no-install-recommends curl net-tools netcat-openbsd procps wget \
    && apt-get clean \
    && rm -rf /var/lib/apt/lists/* \
    && python3.15 -m compileall -q -x '/(ensurepip|idlelib|site-packages|test|tkinter|turtledemo)/' \
        "$(python3.15 -c 'import sysconfig; print(sysconfig.get_path("stdlib"))')"
COPY --from=build /opt/minikafka /opt/minikafka
COPY container/root /
RUN bash /usr/local/share/minikafka/lay-out

ENV MINIKAFKA_IMAGE=1 LANG=C.UTF-8 PATH=/opt/bitnami/kafka/bin:${PATH}
USER 1000
WORKDIR /home/appuser
VOLUME /var/lib/kafka/data
EXPOSE 9092
# A user's own health check inherits these options, so a short interval would run it far too often.
HEALTHCHECK --start-period=120s CMD ["minikafka-health"]
CMD ["minikafka-start"]
