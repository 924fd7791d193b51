"""Starts, pauses and kills the processes of the test kit (docs/design/testing.md#node-processes).

A test process starts one helper process, which starts all further children. Each process gets one
end of a socket pair. `posix` forks the children, and `windows` starts a new interpreter for each.
The two modules define the same names, and `posix` documents them.

On Windows, a job object kills even a paused node when the helper process exits.
"""

import sys

if sys.platform == "win32":
    from minikafka.runtime.children.windows import *  # noqa: F403  # The module is the interface.
else:
    from minikafka.runtime.children.posix import *  # noqa: F403  # As above.
