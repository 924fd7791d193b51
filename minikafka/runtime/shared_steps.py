"""Shares one sliced job (see `slices`), such as an index rebuild, among its callers."""

from minikafka.runtime.slices import Steps, Wait


class SharedSteps:
    """A job that several callers need. It is done once, by whichever of them is running."""

    __slots__ = ("_steps", "_wait", "has_ended")

    def __init__(self, steps: Steps[None]) -> None:
        self._steps = steps
        self._wait: Wait | None = None
        self.has_ended = False

    def join(self) -> Steps[None]:
        """Work on the job until it ends. An error is raised only in the caller that met it."""
        while not self.has_ended:
            wait = self._wait
            yield wait
            if self._wait is wait and not self.has_ended:
                self.has_ended = True  # This stays set if the step raises or was the last one.
                try:
                    self._wait = next(self._steps)
                except StopIteration:
                    return
                self.has_ended = False
