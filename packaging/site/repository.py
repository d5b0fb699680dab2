"""An mdBook preprocessor for links that lead from the manual to the rest of the repository.

The pages use relative links, so that they work as plain Markdown. On the site, the documents in the
repository's top directory become chapters. Any other file is not on the site, so a link to it is
replaced by its path.
"""

import json
import posixpath
import re
import sys
from pathlib import Path
from typing import Any

Chapter = dict[str, Any]

TOP_DOCUMENTS = {
    "README.md": "Overview",
    "CHANGELOG.md": "Changelog",
    "SECURITY.md": "Security",
    "CONTRIBUTING.md": "Contributing",
    "ARCHITECTURE.md": "Architecture",
}
LINK = re.compile(r"\[(?P<label>[^\[\]]*)\]\((?P<target>[^)#:\s]+)(?P<anchor>#[^)\s]*)?\)")


def site_path(file: str) -> str | None:
    """Where a file of the repository is on the site, if it is there."""
    if file in TOP_DOCUMENTS:
        return f"project/{TOP_DOCUMENTS[file].lower()}.md"
    # The site shows its contents as a sidebar, not as a page.
    if file in ("docs/README.md", "docs/SUMMARY.md"):
        return "index.md"
    return file.removeprefix("docs/") if file.startswith("docs/") else None


def rewrite_links(chapter: Chapter, file: str) -> None:
    def rewrite(link: re.Match[str]) -> str:
        label = link["label"]
        target = posixpath.normpath(posixpath.join(posixpath.dirname(file), link["target"]))
        on_site = site_path(target)
        if on_site is None:
            return label if target in label else f"{label} (`{target}`)"
        relative = posixpath.relpath(on_site, posixpath.dirname(chapter["path"]) or ".")
        return f"[{label}]({relative}{link['anchor'] or ''})"

    chapter["content"] = LINK.sub(rewrite, chapter["content"])


def top_chapter(root: Path, file: str) -> Chapter:
    chapter: Chapter = {
        "name": TOP_DOCUMENTS[file],
        "content": (root / file).read_text(encoding="utf-8"),
        "path": site_path(file),
        "sub_items": [],
        "parent_names": [],
    }
    rewrite_links(chapter, file)
    return chapter


def main() -> None:
    # mdBook first asks whether a renderer is supported. Exit code 0 says yes.
    if sys.argv[1:2] == ["supports"]:
        return
    context, book = json.load(sys.stdin.buffer)
    for item in book["items"]:
        if "Chapter" in item:
            rewrite_links(item["Chapter"], f"docs/{item['Chapter']['source_path']}")
    book["items"].append({"PartTitle": "The project"})
    book["items"] += [{"Chapter": top_chapter(Path(context["root"]), file)} for file in TOP_DOCUMENTS]
    json.dump(book, sys.stdout)


if __name__ == "__main__":
    main()
