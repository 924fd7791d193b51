"""Derives the routes of the metrics port and the test kit from their servers."""

from http import HTTPStatus

from harness.brokers.metrics import get

from minikafka.testing import Cluster, http_api
from stable.json_output import key_paths
from stable.record import Entry, entries

_PROBES = ("/metrics", "/livez", "/readyz", "/readyz/in-sync")


def served_routes(kafka: Cluster) -> set[Entry]:
    port = kafka.metrics_addresses[1]
    served = [path for path in _PROBES if get(port, path)[0] != HTTPStatus.NOT_FOUND]
    return {*(Entry(f"route metrics GET {path}") for path in served), *_kit_routes(kafka)}


def _kit_routes(kafka: Cluster) -> set[Entry]:
    """Return the routes that mirror a method, and try the others."""
    found = {Entry(f"route kit POST /{name}") for name in http_api._CALLS}
    found |= {Entry(f"route kit POST /faults/{name}") for name in http_api._FAULTS}
    with http_api.HttpApi(kafka, 0) as api:
        for method, path, arguments in (
            ("GET", "/", {}),
            ("POST", "/faults/observe", {"api": "Metadata"}),
            ("GET", "/faults/*", {}),
            ("POST", "/faults/*/wait", {"hits": 0}),
            ("DELETE", "/faults/*", {}),
        ):
            result = api.answer(method, path.replace("*", "1"), arguments)
            found |= entries(f"route kit {method} {path}", key_paths(result))
    return found
