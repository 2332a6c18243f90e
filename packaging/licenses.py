#!/usr/bin/env python3
"""packaging/licenses.py DIR: writes LICENSE, NOTICE and THIRD-PARTY-LICENSES.txt to DIR.

The third-party file covers the locked crates of every target, the console's libraries and the statically linked runtimes.
The Dockerfile runs this script with Debian's Python 3.11.
"""

import html
import json
import re
import shutil
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

ROOT = Path(__file__).resolve().parent.parent
TARGETS = (ROOT / "packaging/targets.txt").read_text().split()
LICENSE_FILE = re.compile(r"(un)?licen[cs]e|copying|copyright|notice", re.IGNORECASE)
SOURCE_SUFFIXES = {".rs", ".c", ".h", ".py", ".sh", ".toml"}
RULE = "=" * 100


class Notice(NamedTuple):
    """A licence text, and the component that it applies to."""

    component: str
    text: str


def run(*command: str) -> str:
    return subprocess.run(command, cwd=ROOT, check=True, stdout=subprocess.PIPE, encoding="utf-8").stdout


def read(path: Path) -> str:
    return path.read_text(encoding="utf-8", errors="replace")


def standard_text(expression: str, authors: list[str]) -> str | None:
    """Returns the text for a crate that names its licence but ships no licence file."""
    choices = re.split(r" OR |/", expression)
    if " AND " in expression:
        return None
    if "Apache-2.0" in choices:
        return read(ROOT / "LICENSE")
    if "MIT" in choices and authors:
        return f"Copyright (c) {', '.join(authors)}\n\n" + read(ROOT / "packaging/licenses/mit.txt")
    return None


def crate_notices() -> Iterator[Notice]:
    # `cargo tree` resolves features as a build does; `cargo metadata` also lists crates that only tests use.
    targets = [f"--target={target}" for target in TARGETS]
    tree = run("cargo", "tree", "--quiet", "--locked", "--color=never", "--edges=normal", "--prefix=none", *targets)
    linked = {" ".join(line.split()[:2]) for line in tree.splitlines() if line}
    platforms = [f"--filter-platform={target}" for target in TARGETS]
    metadata = json.loads(run("cargo", "metadata", "--quiet", "--locked", "--format-version=1", *platforms))
    packages = {f"{package['name']} v{package['version']}": package for package in metadata["packages"]}
    for name in sorted(linked):
        package = packages[name]
        if package["source"] is None:  # a crate of this repository
            continue
        folder = Path(package["manifest_path"]).parent
        files = {path for path in folder.rglob("*") if LICENSE_FILE.match(path.name) and path.suffix not in SOURCE_SUFFIXES}
        files.update(folder.glob("LICENSES/*"))
        if package["license_file"]:
            files.add(folder / package["license_file"])
        files = {path for path in files if path.is_file()}
        label = f"{name} ({package['license'] or 'see its licence file'})"
        for path in sorted(files):
            yield Notice(f"{label}: {path.relative_to(folder).as_posix()}", read(path))
        if not files:
            text = standard_text(package["license"] or "", package["authors"])
            if text is None:
                sys.exit(f"{label} ships no licence file; add its text to standard_text() in packaging/licenses.py")
            yield Notice(f"{label}, by {', '.join(package['authors'])}: standard text, the crate has no licence file", text)


def console_notices() -> Iterator[Notice]:
    for path in sorted((ROOT / "ui/vendor").glob("*.LICENSE.txt")):
        yield Notice(f"{path.name.removesuffix('.LICENSE.txt')} (JavaScript library of the console)", read(path))


def runtime_notices() -> Iterator[Notice]:
    for component, file in [
        ("musl (C library of the Linux executables)", "musl.txt"),
        ("MinGW-w64 (C runtime of the Windows executable)", "mingw-w64.txt"),
        ("LLVM libunwind and compiler-rt (stack unwinding and compiler support routines)", "llvm.txt"),
        ("Zig (compiler support and C library routines of cross-compiled executables)", "zig.txt"),
    ]:
        yield Notice(component, read(ROOT / "packaging/licenses" / file))


def plain_text(markup: str) -> str:
    return html.unescape(re.sub(r"<[^>]*>", "", markup))


def standard_library_notices() -> Iterator[Notice]:
    """Splits the toolchain's copyright page into the library's own statement and the texts of the crates it contains."""
    page = Path(run("rustc", "--print", "sysroot").strip()) / "share/doc/rust/COPYRIGHT-library.html"
    if not page.is_file():
        sys.exit(f"'{page}' does not exist; build packages with a toolchain from rustup")
    own, *crates = read(page).split("<h3>")
    lines = [line.strip() for line in plain_text(own.partition("<body>")[2]).splitlines()]
    yield Notice("The Rust standard library", "\n".join(line for line in lines if line))
    for crate in crates:
        name = plain_text(crate.partition("</h3>")[0]).split()[-1]  # the heading starts with an icon
        for text in re.findall(r"<pre>(.*?)</pre>", crate, re.DOTALL):
            yield Notice(f"{name} (part of the Rust standard library on some platforms)", plain_text(text))


def render(notices: list[Notice]) -> str:
    """Prints each distinct text once, below the components that it applies to."""
    groups: dict[str, list[Notice]] = {}
    for notice in notices:
        groups.setdefault(" ".join(notice.text.split()), []).append(notice)
    parts = ["Third-party software in rmq-lite\n\nThis file covers all platforms; no single executable contains everything.\n"]
    for group in groups.values():
        components = "\n".join(dict.fromkeys(notice.component for notice in group))
        text = group[0].text.strip("\n").rstrip()
        parts.append(f"{RULE}\n{components}\n{RULE}\n\n{text}\n")
    return "\n".join(parts)


def main() -> None:
    if len(sys.argv) != 2:
        sys.exit("usage: packaging/licenses.py DIR")
    text = render([*crate_notices(), *console_notices(), *runtime_notices(), *standard_library_notices()])
    out = Path(sys.argv[1])
    out.mkdir(parents=True, exist_ok=True)
    (out / "THIRD-PARTY-LICENSES.txt").write_text(text, encoding="utf-8")
    for name in ("LICENSE", "NOTICE"):
        shutil.copyfile(ROOT / name, out / name)


if __name__ == "__main__":
    main()
