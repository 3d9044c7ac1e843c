#!/usr/bin/env python3
"""Builds the manual as a site with search: docs/site/build.py [DIRECTORY], by default target/site. Needs mdbook.

The table of contents is docs/README.md. The site keeps the repository's layout and holds every file that a page links to,
so it needs no address of the repository, and shows the sources of its own version.
"""

import os
import re
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
FRONT_PAGE = Path("README.md")
CONTENTS = Path("docs/README.md")
SERVED_AS_THEY_ARE = (".md", ".png", ".svg")
# Code comes first among the alternatives, so that what looks like a link inside it is left alone.
CODE_OR_LINK = re.compile(
    r"""^\ *```.*?^\ *``` | `[^`\n]*` | (?P<opening>\]\(|<img\ src=") (?P<target>[^\s#:)"]+) (?=[#)"])""",
    re.VERBOSE | re.MULTILINE | re.DOTALL,
)


def resolve(page: Path, target: str) -> Path:
    path = Path(os.path.normpath(page.parent / target))
    if path.is_absolute() or ".." in path.parts or not (ROOT / path).exists():
        sys.exit(f"error: {page} links to {target}, which is not in the repository")
    return path


def linked_files(page: Path, text: str) -> list[Path]:
    return [resolve(page, match["target"]) for match in CODE_OR_LINK.finditer(text) if match["target"]]


def published(path: Path) -> Path:
    """Where a file or directory is on the site. A browser would download a source file instead of showing it."""
    if (ROOT / path).is_dir():
        return path / "README.md"
    return path if path.suffix in SERVED_AS_THEY_ARE else path.with_name(path.name + ".txt")


def read_page(page: Path) -> str:
    """A page's text. A directory without a README gets a list of its files."""
    if (ROOT / page).exists():
        return (ROOT / page).read_text(encoding="utf-8")
    names = subprocess.check_output(["git", "ls-files"], cwd=ROOT / page.parent, text=True).splitlines()
    return f"# {page.parent}\n\n" + "".join(f"- [`{name}`]({name})\n" for name in names)


def with_published_links(page: Path, text: str) -> str:
    def rewrite(match: re.Match[str]) -> str:
        if not match["target"]:
            return match[0]
        return match["opening"] + os.path.relpath(published(resolve(page, match["target"])), page.parent)

    return CODE_OR_LINK.sub(rewrite, text)


def copy_reachable(sources: Path) -> dict[Path, str]:
    """Copies all that links lead to from the front page, and returns the title of each page."""
    titles = {}
    waiting = [FRONT_PAGE]
    while waiting:
        original = waiting.pop()
        path = published(original)
        copy = sources / path
        if copy.exists():
            continue
        copy.parent.mkdir(parents=True, exist_ok=True)
        if path.suffix == ".md":
            text = read_page(path)
            heading = re.search(r"^# (.+)", text, re.MULTILINE)
            titles[path] = heading[1] if heading else str(path)
            waiting += linked_files(path, text)
            copy.write_text(with_published_links(path, text), encoding="utf-8")
        else:
            shutil.copyfile(ROOT / original, copy)
    return titles


def summary(titles: dict[Path, str]) -> str:
    """mdBook's SUMMARY.md: a part for each section of the contents, and a group for each of its bullets."""
    unlisted = dict(titles)

    def entries(prefix: str, pages: list[Path]) -> list[str]:
        return [f"{prefix}[{unlisted.pop(page)}]({page})" for page in pages if page in unlisted]

    lines = entries("", [FRONT_PAGE, CONTENTS])
    # The reading paths before the first section repeat pages of the sections.
    for section in read_page(CONTENTS).split("\n## ")[1:]:
        heading, *body = section.splitlines()
        lines.append(f"\n# {heading}\n")
        for line in body:
            group = re.match(r"- \*\*(.+?):\*\*", line)
            if group:
                lines.append(f"- [{group[1]}]()")
            lines += entries("  - " if group else "- ", linked_files(CONTENTS, line))
    return "\n".join([*lines, "- [Other pages]()", *entries("  - ", sorted(unlisted)), ""])


def build(out: Path) -> None:
    if not shutil.which("mdbook"):
        sys.exit("error: mdbook is missing: cargo install --locked mdbook")
    # mdBook empties the directory.
    if out.exists() and any(out.iterdir()) and not (out / "docs/formats.html").exists():
        sys.exit(f"error: {out} holds something other than this site")
    with tempfile.TemporaryDirectory() as book:
        sources = Path(book, "src")
        titles = copy_reachable(sources)
        (sources / "SUMMARY.md").write_text(summary(titles), encoding="utf-8")
        for name in ["book.toml", "site.css"]:
            shutil.copy(ROOT / "docs/site" / name, book)
        subprocess.run(["mdbook", "build", book, "--dest-dir", out], check=True)
    print(f"{len(titles)} pages: {out / 'index.html'}")


if __name__ == "__main__":
    if len(sys.argv) > 2 or any(argument.startswith("-") for argument in sys.argv[1:]):
        sys.exit(__doc__)
    build(Path(sys.argv[1]).resolve() if len(sys.argv) == 2 else ROOT / "target/site")
