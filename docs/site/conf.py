"""Configures Sphinx, with which `make docs` builds the documentation site in build/site.

We use Sphinx with MyST and Furo because it parses Markdown as GitHub does, searches from file://
without another host, and imports the code, so it sees the methods that the blocking clients
generate. Zensical needs workarounds for all three, and MkDocs 1 no longer has releases.
"""

import sys
from pathlib import Path

import minikafka

sys.path.insert(0, str(Path(__file__).parent))

project = "minikafka"
release = minikafka.__version__
extensions = [
    "myst_parser",
    "sphinx.ext.autodoc",
    "sphinx.ext.napoleon",
    "sphinx_copybutton",
    "api_reference",
    "links",
    "navigation",
    "number_search",
    "setting_lists",
]

# The source directory is the repository, so relative links mean the same as they do there.
root_doc = "README"
source_suffix = {".md": "markdown"}
include_patterns = ["*.md", "docs/**.md", "bench/README.md", "tests/README.md"]
exclude_patterns = [".*", "build", "data*", "dist", "**/node_modules", "**/__pycache__"]
myst_heading_anchors = 6
myst_all_links_external = True  # links.py resolves them.
smartquotes = False
highlight_language = "text"
# navigation.py replaces `toctree`, and an excerpt of code need not be valid.
suppress_warnings = ["toc.not_included", "misc.highlighting_failure"]

autodoc_member_order = "bysource"
napoleon_use_ivar = True
napoleon_use_rtype = False
add_module_names = False
toc_object_entries_show_parents = "hide"
python_use_unqualified_type_names = True
maximum_signature_line_length = 80

html_theme = "furo"
html_title = f"minikafka {release}"
html_static_path = ["site.css"]
html_css_files = ["site.css"]
html_copy_source = html_show_copyright = html_use_index = html_domain_indices = False
# Sphinx fetches each result's page for the summary, which browsers forbid on file://.
html_show_search_summary = False
html_search_scorer = str(Path(__file__).with_name("ranking.js"))
# The button of a `console` block copies the commands, without their prompts and their output.
copybutton_exclude = ".linenos, .gp, .go"
