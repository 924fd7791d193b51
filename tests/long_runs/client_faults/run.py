"""Runs many cells at once, and then repeats the stalled ones alone."""

import asyncio
from collections.abc import Awaitable, Callable, Sequence
from contextlib import AsyncExitStack
from dataclasses import replace
from pathlib import Path

from long_runs.client_faults.cells import Cell
from long_runs.client_faults.stage import open_stage
from long_runs.client_faults.verdict import Failure, Result

PARALLEL = 60
"""The default number of cells at a time. A cell mostly waits for its client's timeouts."""


async def run_cells(
    cells: Sequence[Cell],
    directory: Path,
    parallel: int = PARALLEL,
    report: Callable[[Result], None] = lambda result: None,
) -> list[Result]:
    """Return the results in the order of the cells. `report` also receives the stalled attempts."""
    slots = asyncio.Semaphore(parallel)
    async with AsyncExitStack() as stack:
        stages = {
            version: await stack.enter_async_context(open_stage(directory / f"v{version}", version))
            for version in {cell.version for cell in cells}
        }

        async def run(cell: Cell) -> Result:
            async with slots:
                result = await stages[cell.version].run(cell)
            report(result)
            return result

        async with asyncio.TaskGroup() as group:
            tasks = [group.create_task(run(cell)) for cell in cells]
        return [await repeat_if_stalled(task.result(), run) for task in tasks]


async def repeat_if_stalled(first: Result, run: Callable[[Cell], Awaitable[Result]]) -> Result:
    """Give a stalled cell a second attempt, because a busy machine can stall a client.

    Load does not excuse any other failure, so those of the first attempt still count.
    """
    if Failure.STALLED not in first.failures:
        return first
    second = await run(first.cell)
    return replace(
        second,
        failures=(first.failures - {Failure.STALLED}) | second.failures,
        trace=[*first.trace, "The cell has stalled, and is repeated alone.", *second.trace],
    )
