#!/usr/bin/env python3
"""Prints Rust code that names everything the crate exports: `rust_paths.py target/doc/rmq_lite.json`.

The code compiles as long as these modules, items, variants, fields and methods exist. It leaves out the fields and methods of
generic types, and generic methods, which cannot be named without their type arguments. Re-exports are followed into
the workspace's other crates, whose documents must be in the same directory; their hidden items are not released.
"""

import json
import sys
from collections.abc import Iterator
from functools import cache
from pathlib import Path
from typing import Any

Item = dict[str, Any]
HEADER = """//! Every path that a release exported, written by `tests/releases/rust_paths.py`. Remove nothing.
#![allow(deprecated, unused, clippy::all, clippy::pedantic)]
"""
KEYWORDS = {"type", "match", "ref", "loop", "move", "await", "async", "gen"}


def name_of(item: Item) -> str:
    name: str = item["inner"]["use"]["name"] if "use" in item["inner"] else item["name"]
    return f"r#{name}" if name in KEYWORDS else name


def is_generic(inner: Item) -> bool:
    return any("lifetime" not in parameter["kind"] for parameter in inner["generics"]["params"])


class Crate:
    def __init__(self, file: Path) -> None:
        document = json.loads(file.read_text())
        self.file = file
        self.index: dict[str, Item] = document["index"]
        self.paths: dict[str, Item] = document["paths"]
        self.root = self.index[str(document["root"])]

    def items(self, ids: list[int]) -> list[Item]:
        items = [self.index[str(it)] for it in ids if str(it) in self.index]
        return [it for it in items if self.file.stem == "rmq_lite" or "doc(hidden)" not in str(it["attrs"])]

    def target(self, item_id: int) -> tuple[Crate, Item | None]:
        """Returns the item that a `use` names and its crate; no item if that is outside the workspace."""
        wanted = self.paths.get(str(item_id))
        if str(item_id) in self.index or not wanted or not wanted["path"][0].startswith("rmq_lite"):
            return self, self.index.get(str(item_id))
        crate = load(self.file.with_name(f"{wanted['path'][0]}.json"))
        same = (key for key, it in crate.paths.items() if (it["path"], it["kind"]) == (wanted["path"], wanted["kind"]))
        return crate, crate.index.get(next(same, ""))

    def exports(self, module: Item) -> Iterator[tuple[str, Crate, Item | None]]:
        """Yields the names in a module, each with its item and that item's crate."""
        for item in self.items(module["inner"]["module"]["items"]):
            if item["visibility"] != "public" or "impl" in item["inner"]:
                continue
            use = item["inner"].get("use")
            crate, target = self.target(use["id"]) if use else (self, item)
            if use and use["is_glob"] and target:
                yield from crate.exports(target)
            else:
                yield name_of(item), crate, target

    def module_lines(self, module: Item, path: str) -> Iterator[str]:
        exports = sorted(self.exports(module), key=lambda export: export[0])
        yield from (f"use {path}::{name} as _;" for name, _, _ in exports)
        for name, crate, item in exports:
            if item and "module" in item["inner"]:
                yield from crate.module_lines(item, f"{path}::{name}")
            elif item and (inner := item["inner"].get("struct") or item["inner"].get("enum")):
                yield from crate.type_lines(inner, f"{path}::{name}")

    def type_lines(self, inner: Item, path: str) -> Iterator[str]:
        if variants := self.items(inner.get("variants", [])):
            yield f"use {path}::{{{', '.join(f'{name_of(it)} as _' for it in variants)}}};"
        if is_generic(inner):
            return
        kind = inner.get("kind")
        if isinstance(kind, dict) and (fields := self.items(kind.get("plain", {}).get("fields", []))):
            yield f"let _ = |{path} {{ {''.join(f'{name_of(it)}: _, ' for it in fields)}.. }}: &{path}| ();"
        impls = [it["inner"]["impl"] for it in self.items(inner["impls"])]
        for member in (member for it in impls if it["trait"] is None for member in self.items(it["items"])):
            function = member["inner"].get("function")
            if member["visibility"] == "public" and not (function and is_generic(function)):
                yield f"let _ = {path}::{name_of(member)};"


@cache
def load(file: Path) -> Crate:
    return Crate(file)


def main(document: Path) -> None:
    crate = load(document)
    print(HEADER)
    print("fn paths() {")
    for line in crate.module_lines(crate.root, "rmq_lite"):
        print(f"    {line}")
    print("}")


if __name__ == "__main__":
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    main(Path(sys.argv[1]))
