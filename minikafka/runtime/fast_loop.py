"""The class of the fastest event loop on this system, for code that derives a loop from it.

Importing this module loads uvloop. To merely run a coroutine, use `event_loop`.
"""

import sys

if sys.platform == "win32":
    from minikafka.runtime.system.windows_loop import WindowsLoop

    FastLoop = WindowsLoop
else:
    import uvloop

    FastLoop = uvloop.Loop
