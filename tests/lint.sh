#!/bin/bash
# Lints and type-checks the scripts of the packages, of CI, of the benchmarks and of the tests named below.
# The libraries in clients/ have their own checks.
# STRICT=1: a missing tool is a failure; otherwise it is named.
set -euo pipefail
cd "$(dirname "$0")/.."
for tool in python3 shellcheck; do
    command -v $tool > /dev/null && continue
    echo "skipped: $tool is missing"
    [ "${STRICT:-0}" != 1 ]
    exit
done
tools=target/lint
[ -e "$tools/bin/python" ] || python3 -m venv "$tools"
"$tools/bin/pip" install -q --disable-pip-version-check ruff==0.17.8 mypy==2.5.0 types-protobuf
ruff() { "$tools/bin/ruff" check --quiet --no-cache --line-length 130 --select E,F,W,B,UP "$@"; }
ruff --target-version py315 \
    benches tests/bench_verdicts.py tests/static_build.py tests/instructions tests/releases tests/proto/*.py tests/packages/*.py \
    tests/clients/first-steps/python-grpc/priority_and_lite.py packaging/archive.py
"$tools/bin/mypy" --strict --cache-dir "$tools/cache" tests/releases/record.py tests/releases/rust_paths.py \
    tests/proto/compare.py packaging/archive.py
"$tools/bin/mypy" --strict --cache-dir "$tools/cache" --package benches --package tests.instructions
# The Dockerfile runs this script with Debian's Python.
ruff --target-version py311 packaging/licenses.py
"$tools/bin/mypy" --strict --cache-dir "$tools/cache" --python-version 3.11 packaging/licenses.py
shellcheck -x .ci/run tests/lint.sh tests/clients/priority-and-lite.sh {packaging,recipes,tools/bench}/*.sh tests/{image,packages,platforms,proto}/*.sh
