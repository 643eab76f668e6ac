"""Prepares the manual for a release's archives, which have no source code.

usage: python3 .ci/manual.py copy            writes the manual into .ci/cache/manual, replacing what is there
       python3 .ci/manual.py check FOLDER    fails if a page in the folder links to a file that is not there

A link to a file outside the manual would lead nowhere in an archive. In GitHub Actions, `copy` points it to that
file in the repository, at the released commit. Elsewhere the repository's address is unknown, so only the link's
text remains.
"""

import os
import re
import shutil
import subprocess
import sys
from pathlib import Path

ROOT = Path(__file__).resolve().parent.parent
# Git pathspecs of the files that make up the manual.
MANUAL = ["README.md", "docs", ":!docs/*.go", "openapi/clients/README.md", "openapi/clients/*/README.md"]
# A Markdown link or image whose target is a relative path. Code comes first in the pattern, so that something
# like `handlers[0](record)` is matched as code, and left alone.
CODE_OR_LINK = re.compile(
    r"^```.*?^```|`[^`\n]*`|\[(?P<text>[^\[\]\n]*)\]\((?P<path>[^()#:\s]+)(?P<anchor>#[^()\s]*)?\)",
    re.MULTILINE | re.DOTALL,
)


def git(*arguments: str) -> str:
    return subprocess.check_output(["git", *arguments], cwd=ROOT, text=True)


def source_address() -> str | None:
    """Returns the URL below which the released commit's files can be seen, if it is known."""
    server, repository = os.environ.get("GITHUB_SERVER_URL"), os.environ.get("GITHUB_REPOSITORY")
    return f"{server}/{repository}/blob/{git('rev-parse', 'HEAD').strip()}" if server and repository else None


def redirect_links(page: Path, folder: Path, source: str | None) -> None:
    """Rewrites the links of a page that lead to files which the folder lacks."""

    def replace(match: re.Match[str]) -> str:
        if not match["path"] or (page.parent / match["path"]).exists():
            return match[0]
        if source is None:
            return match["text"]
        path = Path(os.path.normpath(page.parent / match["path"])).relative_to(folder)
        return f"[{match['text']}]({source}/{path.as_posix()}{match['anchor'] or ''})"

    page.write_text(CODE_OR_LINK.sub(replace, page.read_text(encoding="utf-8")), encoding="utf-8")


def copy(folder: Path) -> None:
    shutil.rmtree(folder, ignore_errors=True)
    for name in git("ls-files", "--", *MANUAL).splitlines():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(ROOT / name, folder / name)
    source = source_address()
    for page in folder.rglob("*.md"):
        redirect_links(page, folder, source)


def check(folder: Path) -> None:
    pages = sorted(folder.rglob("*.md"))
    if not pages:
        sys.exit(f"{folder} has no pages")
    broken = [
        f"{page.relative_to(folder)} links to {match['path']}, which the release lacks"
        for page in pages
        for match in CODE_OR_LINK.finditer(page.read_text(encoding="utf-8"))
        if match["path"] and not (page.parent / match["path"]).exists()
    ]
    if broken:
        sys.exit("\n".join(broken))


if __name__ == "__main__":
    match sys.argv[1:]:
        case ["copy"]:
            copy(ROOT / ".ci/cache/manual")
        case ["check", name]:
            check(Path(name).resolve())
        case _:
            sys.exit(__doc__)
