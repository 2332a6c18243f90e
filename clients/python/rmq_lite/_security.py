"""Access control of a started server: its users go by environment, which a process list does not show."""

import json
import os
import secrets
from collections.abc import Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Any


def server_variables(
    flags: Sequence[str], users: Mapping[str, str], acl: str | os.PathLike[str] | None
) -> dict[str, str]:
    """Returns the variables for ``rmq-lite start``. The token lets the library's own calls pass as a Super user."""
    variables = {}
    if any(":" in name or "\n" in name + secret or "\r" in name + secret for name, secret in users.items()):
        raise ValueError("a user's name cannot contain a colon, and neither it nor the secret a line break")
    if users:
        variables["RMQ_LITE_USERS"] = "\n".join(f"{name}:pass:{secret}" for name, secret in users.items())
    if acl is not None:
        variables["RMQ_LITE_ACL"] = os.fspath(acl)
    if variables or any(str(flag).partition("=")[0] in ("--user", "--acl") for flag in flags):
        variables["RMQ_LITE_WEB_TOKEN"] = os.environ.get("RMQ_LITE_WEB_TOKEN") or secrets.token_hex(16)
    return variables


def client_variables(ready: Mapping[str, Any]) -> dict[str, str]:
    """Returns the variables that a server printed, with its first user's secret, which only its server file has."""
    if "ROCKETMQ_ACCESS_KEY" in ready["env"]:
        with suppress(OSError):
            return json.loads(Path(ready["data_dir"], "server.json").read_bytes())["env"]
    return ready["env"]
