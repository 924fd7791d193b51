"""Implements `minikafka doctor`, which examines a cluster or node and prints a report."""

import logging
import math
import os
import re
import shutil
import sys
import textwrap
from argparse import Namespace
from typing import Any

from minikafka.cli.commands.start_container.registry import registry_refusal
from minikafka.cli.connecting.arguments import DefaultBootstrap
from minikafka.cli.connecting.client_configs import ADMIN, configured_arguments
from minikafka.cli.connecting.running import run_async
from minikafka.cli.exits import FAILED, OK, ToolError, UsageError
from minikafka.cli.terminal.output import print_json
from minikafka.doctor import Finding, Report, examine_addresses
from minikafka.doctor.for_kafka.examination import examine_for_kafka
from minikafka.doctor.node_examination import (
    NodeStart,
    examine_container,
    examine_container_start,
    examine_node,
)
from minikafka.doctor.observing.host import User
from minikafka.runtime.disk.absence import path_exists
from minikafka.runtime.printable import printable
from minikafka.text.properties import printable_stray


def run(options: Namespace) -> int:
    if not 0 < options.timeout < math.inf:
        raise UsageError("--timeout must be greater than 0")
    if options.file is None and (options.overrides or options.cluster_id or options.user):
        raise UsageError("--override, --cluster-id and --user require a server.properties file")
    if options.file is None and options.for_kafka:
        raise UsageError("--for-kafka requires a server.properties file")
    if options.file and (problem := _file_problem(options.file)):
        if printable_stray(options.file, options.overrides[-1:]) != options.file:
            raise ToolError(f"the settings file {problem}, or an --override is not KEY=VALUE")
        if re.fullmatch(r"[^/]+:[0-9]+", options.file):
            raise UsageError(
                f"the file {problem}; to check a broker address, use -b {options.file}"
            )
    arguments = configured_arguments(options, ADMIN)
    bootstrap = arguments.pop("bootstrap", options.bootstrap_server)
    limits = {"timeout_s": options.timeout, "watch_s": options.watch}
    # The clients' warnings about failed attempts would only duplicate the report.
    logging.disable(logging.ERROR)
    # The process cannot exit while a DNS lookup is pending, and by default glibc waits 10 s for
    # each name server.
    os.environ.setdefault("RES_OPTIONS", f"timeout:{math.ceil(options.timeout / 2)} attempts:1")

    async def work() -> int:
        if options.file is None:
            report = await examine_container(options.timeout)
            if isinstance(bootstrap, DefaultBootstrap):  # Otherwise it may be a client's container.
                report += examine_container_start(registry_refusal(os.environ))
            report += await examine_addresses(bootstrap, arguments, **limits)
        else:
            start = NodeStart(options.file, options.overrides, options.cluster_id, _user(options))
            named = None if isinstance(bootstrap, DefaultBootstrap) else bootstrap
            if options.for_kafka:
                report = await examine_for_kafka(start, named, arguments, options.timeout)
            else:
                report = await examine_node(start, named, arguments, **limits)
        if options.json:
            print_json(_as_json(report))
        else:
            _print(report)
        return FAILED if report.findings or (options.for_kafka and report.unseen) else OK

    try:
        return run_async(work())
    finally:
        logging.disable(logging.NOTSET)


def _user(options: Namespace) -> User | None:
    try:
        return None if options.user is None else User.of(options.user)
    except KeyError as error:
        raise UsageError(f"--user {options.user}: {error.args[0]}") from None


def _as_json(report: Report) -> dict[str, Any]:
    def listed(findings: tuple[Finding, ...]) -> list[dict[str, Any]]:
        names = ("code", "problem", "remedy", "subjects")
        return [{name: getattr(each, name) for name in names} for each in findings]

    return {
        "summary": report.summary,
        "findings": listed(report.findings),
        "notes": listed(report.notes),
        "unseen": report.unseen,
    }


def _print(report: Report) -> None:
    if not report.findings:
        _paragraph("", report.summary)
    for label, findings in (("problem: ", report.findings), ("note: ", report.notes)):
        for finding in findings:
            _paragraph(label, finding.problem)
            _paragraph("    ", finding.remedy)
    for line in report.unseen:
        _paragraph("not checked: ", line)


def _paragraph(lead: str, text: str) -> None:
    """Print the prefix `lead`, followed by `text`. On a terminal, wrap the output at word
    boundaries. Otherwise print it as one line.
    """
    line = lead + printable(text)
    if sys.stdout.isatty():
        line = textwrap.fill(
            line,
            min(shutil.get_terminal_size().columns, 120),
            subsequent_indent="    ",
            break_long_words=False,
            break_on_hyphens=False,
        )
    sys.stdout.write(f"{line}\n")


def _file_problem(path: str) -> str | None:
    """Say why no file is found at `path`, without repeating what may be a part of a password."""
    try:
        return None if path_exists(path) else "does not exist"
    except OSError as error:
        return f"cannot be examined ({error.strerror})"
