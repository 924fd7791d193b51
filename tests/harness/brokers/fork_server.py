"""A program that imports the broker's code once, and then forks a process for each request.

`forking` starts it, and passes the descriptor of a socket as its argument. A request consists of
the name of the current test, a module and its arguments. Two descriptors accompany it: a file for
the output, and a pipe that receives a line with the pid and later one with the exit status.
"""

import gc
import os
import runpy
import signal
import socket
import sys
from contextlib import suppress
from importlib import import_module

PRELOADED = "minikafka.server.node.command"
"""Every node imports this module first. What it imports later, a forked node does too."""


def serve(control: socket.socket) -> list[str]:
    """Fork for each request until the tests end. Only a child returns, with its request."""
    on_interrupt = signal.signal(signal.SIGINT, signal.SIG_IGN)
    signal.signal(signal.SIGCHLD, signal.SIG_IGN)  # The kernel then reaps the children.
    while True:
        request, descriptors, _, _ = socket.recv_fds(control, 1 << 16, 2)
        if not request:
            os._exit(0)
        output, reports = descriptors
        if os.fork() == 0:
            control.close()
            signal.signal(signal.SIGCHLD, signal.SIG_DFL)
            fork_and_report(reports)
            signal.signal(signal.SIGINT, on_interrupt)
            os.dup2(output, 1)
            os.dup2(output, 2)
            os.close(output)
            return os.fsdecode(request).split("\0")
        os.close(output)
        os.close(reports)


def fork_and_report(reports: int) -> None:
    """Return in a new child. This process stays behind to report the child's pid and status."""
    if (pid := os.fork()) == 0:
        os.close(reports)
        return
    with suppress(BrokenPipeError):  # The tests have ended.
        os.write(reports, b"%d\n" % pid)
        os.write(reports, b"%d\n" % os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1]))
    os._exit(0)


if __name__ == "__main__":
    sys.path[0] = os.getcwd()  # As under `python -m`.
    gc.disable()
    import_module(PRELOADED)
    gc.freeze()
    gc.enable()
    test, module, *sys.argv[1:] = serve(socket.socket(fileno=int(sys.argv[1])))
    os.environ["PYTEST_CURRENT_TEST"] = test
    runpy.run_module(module, run_name="__main__", alter_sys=True)
