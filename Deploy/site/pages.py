"""Reads Docs, checks its links and its index, and writes the input of Zensical to .build.

The pages are written for GitHub, and Zensical has other rules for lists, tables and anchors.
GitHub's library therefore turns each page into HTML, which Zensical passes on unchanged.
"""

import html
import json
import os
import re
import shutil
import subprocess
import sys
import tomllib
from collections import Counter
from collections.abc import Iterator
from itertools import pairwise
from pathlib import Path
from urllib.parse import quote, unquote, urlsplit
from xml.etree.ElementTree import Element, fromstring, tostring

import cmarkgfm  # type: ignore[import-not-found]  # The linters run without the site's packages.

HERE = Path(__file__).resolve().parent
ROOT = HERE.parents[1]
DOCS = ROOT / "Docs"
INDEX = DOCS / "README.md"
OUTPUT = ROOT / ".build/site-pages"
HEADINGS = ("h1", "h2", "h3", "h4", "h5", "h6")
# The search multiplies a page's score by the first matching weight, so that guides come first.
SEARCH_WEIGHTS = {
    r"Internals/|Contributing|Reference/Changelog/": 0.3,
    r"README|Reference/(HTTP|Problems\.|Commands\.|Glossary|RFC|Changelog)": 0.5,
    r"Reference/(Commands/|Problems/|Metrics|Alerts)": 0.6,
    r"Reference/": 0.8,
    r"": 1.0,
}

Pages = dict[Path, Element]


def tracked(path: Path) -> list[Path]:
    """Only the files that git tracks are published, since others may contain local secrets."""
    names = subprocess.check_output(["git", "ls-files", "-z", path], cwd=ROOT, text=True)
    return [ROOT / name for name in names.split("\0") if (ROOT / name).is_file()]


def name_of(path: Path) -> str:
    return path.relative_to(DOCS).as_posix()


def text_of(element: Element) -> str:
    return "".join(element.itertext())


def parse(path: Path) -> Element:
    """Omits raw HTML, and gives headings GitHub's anchors: a repeated one gets -1, -2 and so on."""
    page = fromstring(f"<div>{cmarkgfm.github_flavored_markdown_to_html(path.read_text())}</div>")
    seen: Counter[str] = Counter()
    for element in page.iter():
        if element.tag in HEADINGS:
            name = re.sub(r"[^\w -]", "", text_of(element).lower()).replace(" ", "-")
            element.set("id", f"{name}-{seen[name]}" if seen[name] else name)
            seen[name] += 1
        elif "align" in element.attrib:
            element.set("style", "text-align: " + element.attrib.pop("align"))
    return page


def write(path: Path, text: str) -> None:
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(text)


def write_copy(target: Path) -> Path:
    """Writes a page with a file's text or a folder's files, and returns its place in the manual."""
    name = target.relative_to(ROOT).as_posix()
    uri = f"Repository/{name.lstrip('.')}.html"  # Many web servers hide names with a leading dot.
    if target.is_dir():
        body = ""
        for file in tracked(target):
            href = quote(os.path.relpath(write_copy(file), (DOCS / uri).parent))
            body += f'<a href="{href}">{html.escape(str(file.relative_to(target)))}</a>\n'
    else:
        data = target.read_bytes()
        body = "This file is not text." if b"\0" in data else data.decode(errors="replace")
        body = html.escape(body)
    title = html.escape(name)
    write(OUTPUT / uri, f'<!doctype html><meta charset="utf-8"><title>{title}</title>'
          f'<h1>{title}</h1><pre style="white-space: pre-wrap">{body}</pre>')
    return DOCS / uri


def resolve_links(path: Path, pages: Pages, published: set[Path]) -> Iterator[str]:
    """Points each link that leaves the manual at a copy of its target. Yields the broken links."""
    for element in [*pages[path].iter("a"), *pages[path].iter("img")]:
        attribute = "href" if element.tag == "a" else "src"
        link = element.attrib[attribute]
        url = urlsplit(link)
        target = (path.parent / unquote(url.path)).resolve() if url.path else path
        if url.scheme or url.netloc:
            if element.tag == "img":
                yield f"the picture {link} would be loaded from another host"
        elif target not in published:
            yield f"the link {link} leads to no file that git tracks"
        elif target.is_dir() or not target.is_relative_to(DOCS):
            element.set(attribute, quote(os.path.relpath(write_copy(target), path.parent)))
        elif url.fragment and target in pages:
            anchors = {part.get("id") for part in pages[target].iter()}
            if unquote(url.fragment) not in anchors:
                yield f"the link {link} leads to no heading"


def markdown(page: Element) -> str:
    """Only the headings become Markdown again, since the table of contents is made from them."""
    blocks = []
    for block in page:
        text = tostring(block, encoding="unicode", method="html").strip()
        if block.tag in HEADINGS:
            inner = text[text.index(">") + 1:text.rindex("<")]
            inner = re.sub(r"[\\`*_{}\[\]]", lambda sign: f"&#{ord(sign[0])};", inner)
            text = f"{'#' * int(block.tag[1])} {inner} {{#{block.get('id')}}}"
        blocks.append(text)
    return "\n\n".join(blocks) + "\n"


def write_settings(pages: Pages) -> Iterator[str]:
    """Each section of the index becomes a group of the navigation. Yields the omitted pages."""
    places: dict[Path, tuple[str, str]] = {}
    group = ""
    for element in pages[INDEX].iter():
        path = DOCS / element.get("href", "")
        if element.tag == "h2":
            group = text_of(element)
        elif group and path in pages and path.parent.with_suffix(".md") not in pages:
            # A page that the index links to more than once belongs where its last link is.
            places.pop(path, None)
            places[path] = (group, text_of(element))
    groups: dict[str, list[object]] = {}
    listed = {INDEX, *places}
    for path, (group, title) in places.items():
        # A page is the index of the folder that has its name.
        parts = [part for part in pages if part.parent == path.with_suffix("")]
        listed.update(parts)
        entry = [name_of(page) for page in (path, *parts)] if parts else name_of(path)
        groups.setdefault(group, []).append({title[0].upper() + title[1:]: entry})
    navigation = [{"Contents": "README.md"}, *({name: groups[name]} for name in groups)]
    as_toml = json.dumps(navigation, separators=(", ", " = "), ensure_ascii=False)
    settings = (HERE / "zensical.toml").read_text()
    write(OUTPUT.with_name("zensical.toml"), f"{settings}nav = {as_toml}\n")
    for path in sorted(pages.keys() - listed):
        yield f"Docs/README.md: add a link to {name_of(path)}"


def write_search(pages: Pages) -> Iterator[str]:
    """Writes the sections that theme/search.js searches. Yields the keywords that have no page."""
    words = tomllib.loads((HERE / "search.toml").read_text())
    sections = []
    for path, page in pages.items():
        name = name_of(path)
        weight = next(SEARCH_WEIGHTS[start] for start in SEARCH_WEIGHTS if re.match(start, name))
        file = "index.html" if path == INDEX else name.removesuffix(".md") + ".html"
        starts = [at for at, block in enumerate(page) if block.tag in HEADINGS]
        for start, end in pairwise([*starts, len(page)]):
            anchor = "" if start == starts[0] else f"#{page[start].get('id')}"
            sections.append({
                "url": file + anchor,
                "page": text_of(page[starts[0]]),
                "title": text_of(page[start]),
                "keywords": words["keywords"].pop(name + anchor, ""),
                "text": " ".join(text_of(block) for block in page[start + 1:end]),
                "weight": weight,
            })
    write(OUTPUT / "sections.json", json.dumps({"synonyms": words["synonyms"], "all": sections}))
    for place in words["keywords"]:
        yield f"Deploy/site/search.toml: the manual has no {place}"


def main() -> None:
    shutil.rmtree(OUTPUT, ignore_errors=True)
    shutil.copytree(HERE / "theme", OUTPUT)
    pages = {path: parse(path) for path in tracked(DOCS) if path.suffix == ".md"}
    files = tracked(ROOT)
    folders = {folder for file in files for folder in file.parents if ROOT in folder.parents}
    published = {*files, *folders}
    faults = [*write_settings(pages), *write_search(pages)]
    for path in tracked(DOCS):
        output = OUTPUT / name_of(path)
        output.parent.mkdir(parents=True, exist_ok=True)
        if path in pages:
            for fault in resolve_links(path, pages, published):
                faults.append(f"Docs/{name_of(path)}: {fault}")
            output.write_text(markdown(pages[path]))
        else:
            shutil.copy(path, output)
    if faults:
        sys.exit("\n".join(faults))


if __name__ == "__main__":
    main()
