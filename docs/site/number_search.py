"""Lets the search find numbers, such as the port 9092 or the 848 of KIP-848.

Sphinx ignores words that consist of digits. The index and the query therefore both put a letter
before each number that has at least three digits.
"""

import re

from sphinx.application import Sphinx
from sphinx.search.en import SearchEnglish


class EnglishWithNumbers(SearchEnglish):
    js_splitter_code = r"""var splitQuery = (query) =>
  query.replace(/\b\d{3,}\b/g, "n$&").match(/[\p{Letter}\p{Number}_]+/gu) ?? [];"""

    def split(self, input: str) -> list[str]:
        return super().split(re.sub(r"\b\d{3,}\b", r"n\g<0>", input))


def setup(app: Sphinx) -> None:
    app.add_search_language(EnglishWithNumbers)
