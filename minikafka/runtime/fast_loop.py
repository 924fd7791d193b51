"""Provides `FastLoop`, the fastest event loop class on this system, for code that subclasses it.

Except on Windows, importing this module loads uvloop. If you only need to run a coroutine, use the
module `event_loop`.
"""

import sys

if sys.platform == "win32":
    from minikafka.runtime.system.windows_loop import WindowsLoop

    FastLoop = WindowsLoop
else:
    import uvloop

    FastLoop = uvloop.Loop
