"""The clock of the test kit's waits, which stands still while the user is at a debugger's prompt.

pytest's hooks are not enough to tell when that is. They do not report a stop at a breakpoint that
was set at the prompt, or that the program runs during the command `next`.
"""

from contextvars import ContextVar
from typing import Any, Final

from minikafka.runtime.unpatched import monotonic_s

_IS_AT_PROMPT: Final = ContextVar("is_at_prompt", default=False)


class WaitClock:
    """A monotonic clock that runs unless a debugger has stopped it."""

    def __init__(self) -> None:
        self._debuggers: set[int] = set()
        # How far the clock is behind, and when it was stopped. Other threads read both at once.
        self._state: tuple[float, float | None] = 0.0, None

    def now_s(self) -> float:
        """Return the time. A wait that the user calls at the prompt gets real time, so that it can
        time out.
        """
        if _IS_AT_PROMPT.get():
            return monotonic_s()
        behind_s, stopped_s = self._state
        return (monotonic_s() if stopped_s is None else stopped_s) - behind_s

    def stop(self, debugger: object) -> None:
        """Stop the clock until `resume` is called for the same debugger."""
        self._debuggers.add(id(debugger))
        behind_s, stopped_s = self._state
        if stopped_s is None:
            self._state = behind_s, monotonic_s()

    def resume(self, debugger: object) -> None:
        """Let the clock run again, unless a debugger in another thread is still at its prompt."""
        self._debuggers.discard(id(debugger))
        behind_s, stopped_s = self._state
        if stopped_s is not None and not self._debuggers:
            self._state = behind_s + monotonic_s() - stopped_s, None

    def follow(self, debugger: Any) -> None:
        """Stop the clock now, and whenever this instance of `pdb.Pdb` shows its prompt again."""
        self.stop(debugger)
        prompt = getattr(debugger, "interaction", None)
        if prompt is None:
            return

        def interaction(*arguments: Any, **options: Any) -> Any:
            self.stop(debugger)
            token = _IS_AT_PROMPT.set(True)
            try:
                return prompt(*arguments, **options)
            finally:
                _IS_AT_PROMPT.reset(token)
                self.resume(debugger)

        debugger.interaction = interaction


WAIT_CLOCK: Final = WaitClock()
