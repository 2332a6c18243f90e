"""Fixtures for pytest, which finds them by itself."""

from collections.abc import Generator, Iterator
from typing import Any

import pytest

from . import RmqLite


@pytest.fixture(scope="session")
def rmq_lite_server() -> Iterator[RmqLite]:
    """The server of all tests in this process: that of ``rmq-lite run``, or else a new one.

    Override it in ``conftest.py`` to choose its flags, or a running server.
    """
    with RmqLite.join_or_start() as server:
        yield server


@pytest.fixture
def rmq_lite(rmq_lite_server: RmqLite, request: pytest.FixtureRequest) -> RmqLite:
    """The server of all tests, reset to its seed and faults for each."""
    # With `getfixturevalue`, as in pytest-bdd, the server is not among the arguments of the test.
    vars(request.node)["_rmq_lite"] = rmq_lite_server
    rmq_lite_server.reset()
    return rmq_lite_server


@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_makereport(item: pytest.Item) -> Generator[None, Any, None]:
    """Reports a failed test to ``rmq-lite run`` before its fixtures are torn down, once for each server it used."""
    report = (yield).get_result()
    if not report.failed:
        return
    reported: set[str] = vars(item).setdefault("_rmq_lite_reported", set())
    for server in [*(getattr(item, "funcargs", None) or {}).values(), getattr(item, "_rmq_lite", None)]:
        if isinstance(server, RmqLite) and server.web not in reported:
            reported.add(server.web)
            try:
                server.report_failure(item.nodeid)
            except OSError as cause:
                report.sections.append(("rmq-lite", f"no evidence was saved: {cause}"))
