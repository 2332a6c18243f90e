"""Access control of a started server: its users go by environment, which a process list does not show."""

from __future__ import annotations

import os
import secrets
from collections.abc import Mapping, Sequence

_ACCESS, _SECRET = "_ACCESS_KEY", "_SECRET_KEY"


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


def client_variables(env: Mapping[str, str], users: Mapping[str, str]) -> dict[str, str]:
    """Adds the first user's secret, which the server does not print, to the variables for clients."""
    name = env.get("ROCKETMQ" + _ACCESS, "")
    if name not in users:
        return dict(env)
    keys = {key.removesuffix(_ACCESS) + _SECRET: users[name] for key in env if key.endswith(_ACCESS)}
    return {**env, **keys, "RMQ_LITE_USER": f"{name}:pass:{users[name]}"}
