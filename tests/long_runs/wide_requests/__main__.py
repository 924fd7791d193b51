"""Fill each array of each API to just below its limit and far above it, as a user without any
permission and as a super user. Then grow the sizes whose costs multiply (`products/table.py`). The
exit status is 1 if a request or a background job exceeds the bounds.

No request may block or fence a broker. `make wide-requests` takes 20 minutes, under a cap on
memory. `ARGS='--products NAME'` tries one pair of sizes, such as members and topics.
"""

import argparse
import re
import sys
from operator import attrgetter
from pathlib import Path
from tempfile import TemporaryDirectory

from long_runs.wide_requests.frames import Target, targets, with_tags
from long_runs.wide_requests.products.table import PRODUCTS, try_product
from long_runs.wide_requests.run import USERS, Run, limit_of, running
from minikafka.protocol.apis import request_class
from minikafka.protocol.primitives import MAX_TAGS
from minikafka.server.api.served_apis import served_apis
from minikafka.server.dispatch.request_limits import limits_of
from minikafka.server.settings.keys.requests import DEFAULT_MAX_REQUEST_ELEMENTS

_FAR_ABOVE = 3 * DEFAULT_MAX_REQUEST_ELEMENTS


def _try_array(run: Run, target: Target, most: int) -> None:
    limit, at_once = min(limit_of(target), most), limits_of(target.key).at_once
    run.fill(target, limit, distinct=True, users=USERS)
    # The largest request that is served in one step, and whose elements all have real effects.
    run.fill(target, min(limit, at_once), distinct=False, users=("admin",))
    if limit_of(target) < most:  # Above its own limit, an atomic request gets an error response.
        run.fill(target, limit + 100, distinct=True, users=("nobody",))
    run.overfill(target, _FAR_ABOVE)


def _try_tags(run: Run) -> None:
    for on_controller in (False, True):
        for key, (_, version) in served_apis(controller=on_controller).items():
            if version >= request_class(key).flexible:
                frame = with_tags(key, version, MAX_TAGS + 1)
                run.expect_refusal(f"{key.name} with too many tags", frame, "nobody", on_controller)


def _say(line: str) -> None:
    sys.stdout.write(line + "\n")


def _report(run: Run, shown: int) -> None:
    answered = [each for each in run.outcomes if each.is_answered]
    refused = [each for each in run.outcomes if not each.is_answered]
    for title, outcomes, figure in (
        ("Longest iterations of the event loop", run.outcomes, attrgetter("blocked_s")),
        ("Most expensive requests", answered, attrgetter("total_s")),
        ("Most expensive refusals", refused, attrgetter("total_s")),
    ):
        _say(f"{title}, in CPU time:")
        for each in sorted(outcomes, key=figure, reverse=True)[:shown]:
            _say(f"{figure(each) * 1000:8.0f} ms  {each.what}")
    _say(
        f"{len(answered)} requests were answered and {len(refused)} refused, in "
        f"{sum(each.total_s for each in run.outcomes):.0f} s of the node's CPU time. Its peak "
        f"memory was {run.outcomes[-1].peak_mib:.0f} MiB. There were {len(run.faults)} faults."
    )
    _say("\n".join(run.faults))


def _try_arrays(arguments: argparse.Namespace) -> bool:
    """Try the selected arrays, and return whether there were faults."""
    with TemporaryDirectory() as directory, running(Path(directory)) as run:
        for target in targets():
            if re.search(arguments.only, str(target)):
                _try_array(run, target, arguments.most)
        _try_tags(run)
    _report(run, arguments.shown)
    return bool(run.faults)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--only", default="", help="a regular expression that selects arrays")
    parser.add_argument(
        "--most", type=int, default=DEFAULT_MAX_REQUEST_ELEMENTS, help="fill no array beyond this"
    )
    parser.add_argument("--shown", type=int, default=10, help="the length of each ranking")
    parser.add_argument(
        "--products",
        nargs="*",
        choices=PRODUCTS,
        metavar="NAME",
        help=f"fill no arrays, and try these products or all of them: {', '.join(PRODUCTS)}",
    )
    arguments = parser.parse_args()
    has_failed = arguments.products is None and _try_arrays(arguments)
    if not arguments.only:
        faults = [fault for name in arguments.products or PRODUCTS for fault in try_product(name)]
        _say("\n".join([f"The products had {len(faults)} faults.", *faults]))
        has_failed |= bool(faults)
    return has_failed


if __name__ == "__main__":
    sys.exit(main())
