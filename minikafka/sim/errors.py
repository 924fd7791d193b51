"""The exceptions that abort a simulation, or stand for a fault in a simulated process."""


class SimulationError(Exception):
    """The simulation cannot continue. The message gives the reason."""


class Deadlock(SimulationError):
    """Raised when a simulation is deadlocked: tasks are still waiting, but no callback is ready and
    no timer is set.
    """


class Runaway(SimulationError):
    """Raised when callbacks keep scheduling each other, so that the simulated event loop never
    becomes idle.
    """


class VirtualTimeout(SimulationError):
    """Raised when a simulation exceeds its limit of virtual time."""


class StopSimulation(SimulationError):
    """Raised to stop a simulation run at the first violated guarantee, if the caller has asked for
    that with `until_violated`.
    """


class NotSimulated(SimulationError):
    """Raised when simulated code uses a thread, a real socket or a subprocess."""


class InjectedBug(Exception):
    """An exception that a fault raises inside a broker, which has no handler for its kind."""


class ProcessGone(BaseException):
    """Raised when the code of a crashed process accesses the simulated disk.

    This class does not derive from `Exception`, so that no error handler can mistake the death of
    its process for a recoverable error.
    """
