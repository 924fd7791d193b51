"""Inject exceptions into simulated nodes, one for each run. The exit status is 1 if an injection
breaks a rule or hangs the cluster. This needs a system with fork(2).

`make injected-exceptions` lasts for `MINUTES` (default 20) or for `COUNT` injections, and starts at
`SEED`. It reports hangs separately from broken rules, and prints the `SEED` and `SITE` that repeat
each with its timeline. `ARGS='--only ^log/ --share 0.2'` aims at one package.
"""

import argparse
import logging
import re
import secrets
import shlex
import sys
import time
from collections import Counter
from functools import partial
from itertools import count

from long_runs.injected_exceptions.sites import Sampler
from long_runs.injected_exceptions.trial import Injection, run_seed
from long_runs.injected_exceptions.verdict import BROKEN, EXITED, HUNG, ISOLATED, SURVIVED


class Search:
    """Samples sites until its time or its count is used up, and prints the results.

    It tries each site at most once, so that the sites of every request do not crowd out the rest.
    """

    def __init__(self, options: argparse.Namespace) -> None:
        self._options = options
        self._deadline = time.monotonic() + 60 * options.minutes
        self._count: int = options.count
        self._tried: set[str] = set()
        self.outcomes: Counter[str] = Counter()
        self.repeats: list[str] = []

    @property
    def is_over(self) -> bool:
        if self._options.site:
            return bool(self._tried)
        return len(self._tried) >= self._count or time.monotonic() > self._deadline

    def run(self, seed: int) -> None:
        sampler = Sampler(seed, self._is_wanted, lambda: self.is_over)
        report = partial(self._report, seed)
        verdict = run_seed(seed, sampler, report, tells_story=self._options.story)
        if verdict.outcome != SURVIVED:
            _say(f"{BROKEN:8} seed {seed} without an exception: {verdict.detail}")
            self.repeats.append(f"SEED={seed} SITE=none")

    def _is_wanted(self, site: str, draw: float) -> bool:
        options = self._options
        if options.site:
            return bool(site == options.site)
        return draw < options.share and site not in self._tried and bool(options.only.search(site))

    def _report(self, seed: int, injection: Injection) -> None:
        site, at_s, host, (outcome, detail) = injection
        self._tried.add(site)
        self.outcomes[outcome] += 1
        _say(f"{outcome:8} seed {seed}, {host} at {at_s:.2f} s: {site}  {detail}".rstrip())
        if outcome in (BROKEN, HUNG):
            self.repeats.append(f"SEED={seed} SITE={shlex.quote(site)}")


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--minutes", type=float, default=20, help="the time limit")
    parser.add_argument("--count", type=int, default=sys.maxsize, help="the limit of injections")
    parser.add_argument("--seed", type=int, default=secrets.randbelow(10**6), help="the first seed")
    parser.add_argument("--share", type=float, default=0.02, help="the sites that a seed tries")
    parser.add_argument("--only", type=re.compile, default="", help="a pattern for the sites")
    parser.add_argument("--site", help="try only this site, and only with the first seed")
    parser.add_argument("--story", action="store_true", help="print each injection's timeline")
    options = parser.parse_args()
    logging.getLogger().addHandler(logging.NullHandler())  # The clients log each retry.
    search = Search(options)
    for seed in count(options.seed):
        search.run(seed)
        if options.site or search.is_over:
            break
    counts = (
        f"{search.outcomes[each]} {each.lower()}"
        for each in (SURVIVED, ISOLATED, EXITED, HUNG, BROKEN)
    )
    _say(f"{search.outcomes.total()} injections from seed {options.seed} on: {', '.join(counts)}.")
    for arguments in search.repeats:
        _say(f"Repeat with: make injected-exceptions {arguments}")
    return 1 if search.repeats or not search.outcomes else 0


def _say(line: str) -> None:
    sys.stdout.write(f"{line}\n")
    sys.stdout.flush()  # A child would otherwise inherit the text.


if __name__ == "__main__":
    sys.exit(main())
