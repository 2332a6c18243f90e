"""Lists what an executable offers to programs: commands, flags, environment variables, routes, JSON keys and metrics."""

import json
import re
import subprocess
import tempfile
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from contents import fill
from server import Server, environment, until

# Commands that print JSON. Those that a release lacks fail, and add nothing to its list.
JSON_COMMANDS = [
    "status",
    "env",
    "clock",
    "replication status",
    "topic list",
    "topic show Plain",
    "group list",
    "group show billing",
    "offset show billing",
    "offset reset billing --topic Plain --to begin --dry-run",
    "message list --topic Plain",
    "message show PLAIN-0",
    "cluster list",
    "cluster show DefaultCluster",
    "broker list",
    "client list",
    "doctor",
    "tail Plain",
    "consume Plain --group readers --count 1",
    "send Plain hello",
    "dlq list",
    "dlq show billing",
    "dlq resend billing",
    "dlq purge billing",
    "clock advance 1s",
]
# Objects whose keys are data.
MAPS = {"properties", "evidence", "attributes"}


def interface(binary: str) -> set[str]:
    with tempfile.TemporaryDirectory() as directory:
        home = Path(directory)
        found = set(commands(binary, home, []))
        # Not among the commands of `--help`.
        if help_of(binary, home, ["mqadmin"]):
            found |= set(commands(binary, home, ["mqadmin"]))
        with Server(binary, home, "--slave") as server:
            fill(server.master())
            until("the slave is connected", lambda: server.api("replication")["master"]["slaves"])
            found |= {f"json start {key}" for key in keys(server.endpoints)}
            found |= set(routes(server.api("openapi.json")))
            found |= {f"metric {name}" for name in re.findall(r"^# TYPE (\S+)", server.http("/metrics").decode(), re.M)}
            for command in JSON_COMMANDS:
                found |= printed_keys(command, server.run(*command.split(), "--json").stdout)
            server.stop()
            found |= printed_keys("store check", server.run("store", "check", str(server.data), "--json").stdout)
    return found


def help_of(binary: str, home: Path, path: list[str]) -> str:
    return subprocess.run([binary, *path, "--help"], env=environment(home), capture_output=True, text=True).stdout


def commands(binary: str, home: Path, path: list[str]) -> Iterator[str]:
    """Yields a command with its flags and variables, and the same for its subcommands."""
    text, name = help_of(binary, home, path), " ".join(["rmq-lite", *path])
    yield f"command {name}"
    text = re.split(r"^Examples?:", text, flags=re.M)[0]
    flags = re.findall(r"^ {2,6}((?:-\w, )?--?[\w-]+)", text, re.M) + re.findall(r"\[alias(?:es)?: (-[^]]+)]", text)
    yield from (f"flag {name} {flag}" for spellings in flags for flag in spellings.split(", "))
    yield from (f"variable {name} {variable}" for variable in re.findall(r"(?:\[env:\s+|\$)([A-Z_]{2,})", text))
    # Headings may group the subcommands, so these are the indented words under any heading but those of arguments.
    for heading, section in re.findall(r"^(\w[^\n]*):\n((?: .*\n)+)", text, re.M):
        if "ommands" in heading:
            for subcommand in re.findall(r"^  (\w[\w-]*)", section, re.M):
                if subcommand != "help":
                    yield from commands(binary, home, [*path, subcommand])


def routes(document: dict[str, Any]) -> Iterator[str]:
    """Yields the operations of an OpenAPI document with their parameters and JSON keys."""

    def resolve(node: dict[str, Any]) -> dict[str, Any]:
        if "$ref" not in node:
            return node
        _, _, section, name = node["$ref"].split("/")
        return resolve(document["components"][section][name])

    def schema_keys(node: dict[str, Any] | bool, prefix: str, open_refs: tuple[str, ...]) -> Iterator[str]:
        if isinstance(node, bool) or node.get("$ref") in open_refs:
            return
        if "$ref" in node:
            yield from schema_keys(resolve(node), prefix, (*open_refs, node["$ref"]))
        values = [*node.get("enum", []), node.get("const")]
        yield from (f"{prefix}={value}" for value in values if value is not None)
        for name, child in node.get("properties", {}).items():
            yield f"{prefix}.{name}"
            yield from schema_keys(child, f"{prefix}.{name}", open_refs)
        children = [child for kind in ("oneOf", "anyOf", "allOf") for child in node.get(kind, [])]
        for child in [*children, node.get("items")]:
            if child:
                yield from schema_keys(child, prefix, open_refs)

    for path, operations in document["paths"].items():
        for method, operation in operations.items():
            route = f"route {method.upper()} {path}"
            yield route
            yield from (f"{route} parameter {resolve(it)['name']}" for it in operation.get("parameters", []))
            bodies = {"request": operation.get("requestBody", {}), "response": operation["responses"].get("200", {})}
            for side, body in bodies.items():
                for content in resolve(body).get("content", {}).values():
                    yield from schema_keys(content.get("schema", {}), f"{route} {side} ", ())


def printed_keys(command: str, output: str) -> set[str]:
    try:
        values = [json.loads(output)]
    except json.JSONDecodeError:
        values = [json.loads(line) for line in output.splitlines()]
    return {f"json {command} {key}" for key in keys(values)}


def keys(value: object, prefix: str = "") -> Iterator[str]:
    if isinstance(value, list):
        for item in value:
            yield from keys(item, prefix)
    elif isinstance(value, dict):
        for name, child in value.items():
            # Apache's runtime figures have one key with the store's path.
            yield f"{prefix}.{name.split('/')[0]}"
            if name not in MAPS:
                yield from keys(child, f"{prefix}.{name}")
