"""MkDocs hooks that build the site from pages that are written for GitHub."""

# The linters run without the site's packages.
# mypy: disable-error-code="import-not-found, import-untyped"

import html
import os
import re
import subprocess
from collections import Counter
from pathlib import Path
from typing import Any
from urllib.parse import quote, unquote, urlsplit
from xml.etree import ElementTree

import cmarkgfm
import mkdocs
from markdown import Extension
from mkdocs.structure.files import File

ROOT = Path(__file__).resolve().parents[2]
DOCS = ROOT / "Docs"
# The search multiplies a page's score by the first matching weight, so that guides come first.
SEARCH_WEIGHTS = {
    r"Internals/|Contributing|Reference/Changelog/": 0.3,
    r"README|Reference/(HTTP|Problems\.|Commands\.|Glossary|RFC|Changelog)": 0.5,
    r"Reference/(Commands/|Problems/|Metrics|Alerts)": 0.6,
    r"Reference/": 0.8,
    r"": 1.0,
}


def on_config(config: Any) -> None:
    config.nav = navigation()
    config.markdown_extensions = [GitHubMarkdown(), "toc"]
    config.mdx_configs["toc"] = {"permalink": True}


def navigation() -> list[dict[str, Any]]:
    """Each section of the index becomes a group of the pages to which it links."""
    groups: list[dict[str, Any]] = [{"Contents": "README.md"}]
    for section in (DOCS / "README.md").read_text().split("\n## ")[1:]:
        links = re.findall(r"\[([^]]+)\]\(([\w/-]+\.md)\)", section)
        pages = [{title[0].upper() + title[1:]: with_parts(path)} for title, path in links]
        groups.append({section.splitlines()[0]: pages})
    return groups


def with_parts(path: str) -> str | list[str]:
    """A page is the index of the folder that has its name."""
    parts = sorted(DOCS.glob(path.removesuffix(".md") + "/*.md"))
    return [path, *(str(part.relative_to(DOCS)) for part in parts)] if parts else path


def on_files(files: Any, config: Any) -> None:
    """Adds the library of the search."""
    lunr = Path(mkdocs.__file__).parent / "contrib/search/templates/search/lunr.js"
    files.append(File.generated(config, "lunr.js", abs_src_path=str(lunr)))


def on_post_page(output: str, page: Any, config: Any) -> str:
    """Replaces the theme's search worker with theme/search.js."""
    output, count = re.subn(r"assets/javascripts/workers/search\.\w+\.min\.js", "search.js", output)
    if count != 1:
        raise ValueError("the theme no longer names its search worker as expected")
    return output


class GitHubMarkdown(Extension):  # type: ignore[misc]
    """Parses pages with GitHub's library, since MkDocs has other rules for lists and tables.

    Raw HTML is omitted. MkDocs still checks the links and builds the tables of contents.
    """

    def extendMarkdown(self, md: Any) -> None:
        md.preprocessors.deregister("normalize_whitespace")
        md.preprocessors.deregister("html_block")
        md.treeprocessors.deregister("inline")
        md.parser.parseDocument = parse


def parse(lines: list[str]) -> ElementTree.ElementTree:
    body = cmarkgfm.github_flavored_markdown_to_html("\n".join(lines))
    root = ElementTree.fromstring(f"<div>{body}</div>")
    seen: Counter[str] = Counter()
    for element in root.iter():
        if re.fullmatch("h[1-6]", element.tag):
            # These are GitHub's anchors: a repeated heading gets -1, -2 and so on.
            name = re.sub(r"[^\w -]", "", "".join(element.itertext()).lower()).replace(" ", "-")
            element.set("id", f"{name}-{seen[name]}" if seen[name] else name)
            seen[name] += 1
        elif element.tag == "code":
            # MkDocs expects escaped code, and would otherwise show `&lt;` as `<`.
            element.text = html.escape(element.text or "", quote=False)
        elif element.tag in ("th", "td") and "align" in element.attrib:
            element.set("style", "text-align: " + element.attrib.pop("align"))
    return ElementTree.ElementTree(root)


def on_page_markdown(markdown: str, page: Any, config: Any, files: Any) -> str:
    """Points each link that leaves the manual at a copy of its target in the site."""
    folder = Path(page.file.abs_src_path).parent
    pattern = next(pattern for pattern in SEARCH_WEIGHTS if re.match(pattern, page.file.src_uri))
    page.meta["search"] = {"boost": SEARCH_WEIGHTS[pattern]}

    def redirect(link: re.Match[str]) -> str:
        target = (folder / unquote(urlsplit(link[1]).path)).resolve()
        if target.is_relative_to(DOCS) or not target.is_relative_to(ROOT) or not target.exists():
            return link[0]
        return f"]({quote(os.path.relpath(add_copy(target, config, files), folder))})"

    return re.sub(r"\]\((\.\./[^()\s]*)\)", redirect, markdown)


def add_copy(target: Path, config: Any, files: Any) -> Path:
    """Adds a page with a file's text or a folder's files, and returns its place in the manual."""
    name = target.relative_to(ROOT).as_posix()
    uri = f"Repository/{name.lstrip('.')}.html"  # Many web servers hide names with a leading dot.
    copy = DOCS / uri
    if files.get_file_from_path(uri):
        return copy
    if target.is_dir():
        # Only tracked files are published, since a folder may also contain local secrets.
        tracked = subprocess.check_output(["git", "ls-files", "-z"], cwd=target, text=True)
        body = ""
        for entry in filter(None, tracked.split("\0")):
            if (target / entry).exists():
                href = os.path.relpath(add_copy(target / entry, config, files), copy.parent)
                body += f'<a href="{quote(href)}">{html.escape(entry)}</a>\n'
    else:
        data = target.read_bytes()
        body = "This file is not text." if b"\0" in data else data.decode(errors="replace")
        body = html.escape(body)
    title = html.escape(name)
    content = (
        f'<!doctype html><meta charset="utf-8"><title>{title}</title>'
        f'<h1>{title}</h1><pre style="white-space: pre-wrap">{body}</pre>'
    )
    files.append(File.generated(config, uri, content=content))
    return copy
