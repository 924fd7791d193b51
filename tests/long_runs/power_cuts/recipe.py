"""Reads the settings that the manual recommends against power failures."""

import re
from pathlib import Path
from typing import NamedTuple

PAGE = "docs/operating/durability.md"
HEADING = "Surviving a power failure"


class Recipe(NamedTuple):
    broker_settings: dict[str, str]
    topic_configs: dict[str, str]

    def __str__(self) -> str:
        words = [f"{key}={value}" for key, value in self.broker_settings.items()]
        words += [f"{key}={value} on each topic" for key, value in self.topic_configs.items()]
        return ", ".join(words)


def read_recipe(checkout: Path) -> Recipe:
    """Return the settings in the section's code blocks. Raises ValueError if there are none."""
    page = (checkout / PAGE).read_text(encoding="utf-8")
    section = page.partition(f"\n## {HEADING}\n")[2].partition("\n## ")[0]
    recipe = Recipe({}, {})
    for line in "".join(re.findall(r"```\w*\n(.*?)```", section, re.DOTALL)).splitlines():
        settings = recipe.topic_configs if "alter topic" in line else recipe.broker_settings
        settings.update(re.findall(r"([a-z]+(?:\.[a-z]+)+)=(\w+)", line))
    if not any(recipe):
        raise ValueError(f'{PAGE} has no setting in a code block under "{HEADING}".')
    return recipe
