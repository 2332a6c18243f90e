#!/bin/bash
# Priority messages and lite topics with the 5.x clients for Python, Node.js and Go, against one server, which may be Apache.
#   NAMESRV_ADDR=… ROCKETMQ_ENDPOINTS=… RMQ_LITE_BIN=… tests/clients/priority-and-lite.sh [Python] [Node] [Go]
# `run.sh grpc` installs the clients and runs this.
set -euo pipefail
cd "$(dirname "$0")/first-steps"
[ $# -gt 0 ] || set -- Python Node Go
# Ends the name of each topic, so that runs against one server do not meet.
export TOPIC_SUFFIX=$$

mqadmin() { # prints the output unless the command succeeds
    local said
    said=$("$RMQ_LITE_BIN" mqadmin "$@" -n "$NAMESRV_ADDR" -c DefaultCluster 2>&1) && grep -q success <<< "$said" && return
    echo "$said" >&2
    return 1
}

for client; do
    priority=${client}Priority$TOPIC_SUFFIX lite=${client}Lite$TOPIC_SUFFIX
    mqadmin updateTopic -t "$priority" -r 4 -w 4 -a +message.type=PRIORITY
    mqadmin updateSubGroup -g "${priority}Readers"
    mqadmin updateTopic -t "$lite" -a +message.type=LITE
    mqadmin updateSubGroup -g "${lite}Readers" -o true --attributes "+lite.bind.topic=$lite"
done
running=()
for client; do
    case $client in
    Python) python-grpc/target/bin/python python-grpc/priority_and_lite.py & ;;
    Node) node node/priority-and-lite.js & ;;
    Go) go -C go-grpc test -count=1 -v -run '^TestV55' & ;;
    *) echo "unknown client: $client" >&2; exit 2 ;;
    esac
    running+=($!)
done
code=0
for process in "${running[@]}"; do
    wait "$process" || code=1
done
exit $code
