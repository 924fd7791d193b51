"""Follows the section of docs/client/services.md that needs FastAPI and uvicorn."""

import signal

from harness.brokers.broker import free_port
from harness.guides import Reader


def test_a_service_runs_inside_fastapi(kafka, tmp_path):
    with Reader(tmp_path, kafka.bootstrap, replace={"8000": str(free_port())}) as reader:
        reader.run("""echo '{"total":15}' | minikafka produce invoices""")
        section = "Run inside FastAPI, with a health check"
        reader.follow("client/services.md", section, background=("uvicorn",))
        (server,) = (run for text, run in reader.started.items() if text.startswith("uvicorn"))
        server.stop(signal.SIGTERM)
    kafka.wait_until_consumed("shipping", "invoices")
