#!/bin/bash
# Checks proto/ against the descriptors in a released RocketMQ client, in both directions: compare.py.
# Needs Python 3.15 or newer with venv; if it is missing the test is skipped, or fails with STRICT=1.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
proto=$here/../../proto
tools=$here/target/venv
client=$here/target/client

if ! python3 -c 'import ensurepip, sys; sys.exit(sys.version_info < (3, 15))' 2> /dev/null; then
    echo "skipped: the check of proto/, because python3 (3.15 or newer, with venv) is missing"
    [ "${STRICT:-0}" != 1 ] || exit 1
    exit 0
fi
if [ ! "$here/target/.complete" -nt "$here/run.sh" ]; then
    rm -rf "$tools" "$client"
    python3 -m venv "$tools"
    "$tools/bin/pip" install -q --disable-pip-version-check grpcio-tools==1.86.1
    "$tools/bin/pip" install -q --disable-pip-version-check --no-deps --no-compile --target "$client" rocketmq-python-client==5.1.2
    touch "$here/target/.complete"
fi
compare() { "$tools/bin/python" "$here/compare.py" "$1" "$client"; }

compare "$proto"

# The comparison itself must notice a wrong field number.
changed=$(mktemp -d)
trap 'rm -rf "$changed"' EXIT
cp -R "$proto/." "$changed"
file=apache/rocketmq/v2/definition.proto
sed 's/\(bytes  *body  *=\) 4;/\1 5;/' "$proto/$file" > "$changed/$file"
if report=$(compare "$changed") || [[ $report != *"only in proto/: field apache.rocketmq.v2.Message.body = 5"* ]]; then
    printf 'a changed field number was not reported:\n%s\n' "$report" >&2
    exit 1
fi
