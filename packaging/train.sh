#!/bin/bash
# packaging/train.sh RMQ_LITE GRPC_CLIENT
# Runs the work that the compiler should make fast, for profile-guided optimization. Code that does not run here is compiled
# for size, so a new path that every message takes belongs here. GRPC_CLIENT is the example `grpc` of tools/bench.
#   TRAIN_MESSAGES  messages of each load, from 100 on (default: 20000)
set -euo pipefail
[ $# = 2 ] || { echo "usage: packaging/train.sh RMQ_LITE GRPC_CLIENT" >&2; exit 2; }
rmq_lite=$1 grpc=$2 messages=${TRAIN_MESSAGES:-20000}
[[ $messages =~ ^[1-9][0-9]{2,6}$ ]] || { echo "train.sh: TRAIN_MESSAGES is '$messages'; it must be 100 to 9999999" >&2; exit 2; }
few=$((messages / 10))

# The user's own servers and settings stay out of it.
unset "${!RMQ_LITE_@}" "${!ROCKETMQ_@}" NAMESRV_ADDR
work=$(mktemp -d)
export XDG_DATA_HOME=$work XDG_RUNTIME_DIR=$work
server=
finish() {
    local code=$?
    [ -z "$server" ] || { kill "$server" && wait "$server"; } || true
    [ "$code" = 0 ] || { echo "train.sh failed; the server's log ends with:"; tail -n 20 "$work/log"; } >&2
    rm -rf "$work"
}
trap finish EXIT

# start FLAG...
start() {
    "$rmq_lite" start --free-ports "$@" > "$work/log" 2>&1 &
    server=$!
    "$rmq_lite" ready --wait 60
    local variables
    variables=$("$rmq_lite" env)
    eval "$variables"
}

# A process writes its profile only when it ends by itself.
stop() {
    kill "$server"
    wait "$server"
    server=
    unset "${!RMQ_LITE_@}" "${!ROCKETMQ_@}" NAMESRV_ADDR
}

# bench MODE MESSAGES FLAG...
bench() { "$rmq_lite" bench "$1" --quiet --messages "${@:2}"; }

# api METHOD PATH [JSON]
api() { curl --silent --show-error --fail --noproxy '*' --request "$1" --header 'Content-Type: application/json' ${3:+--data "$3"} "$RMQ_LITE_WEB/api/v1/$2"; }

remoting_loads() {
    bench producer "$messages" --topic plain --queues 8 --property TAGS=new --property price=17 "$@"
    bench producer "$messages" --topic plain --connections 16 --in-flight 1 "$@"
    bench consumer "$messages" --topic plain "$@"
    bench latency "$few" --topic waiting --rate 4000 "$@"
    # At this rate a message is delivered before it is acknowledged.
    bench latency $((few / 4)) --topic waiting --rate 1000 "$@"
}

grpc_loads() {
    "$rmq_lite" group create bench
    "$grpc" send "$ROCKETMQ_ENDPOINTS" "$messages"
    "$grpc" consume "$ROCKETMQ_ENDPOINTS" "$messages"
    "$grpc" latency "$ROCKETMQ_ENDPOINTS" "$few"
}

other_loads() {
    bench producer $((5 * messages)) --topic spread --topics $((few / 10)) --queues 8
    bench producer "$few" --topic large --size 16384
    bench consumer $((20 * messages)) --topic plain --rewind
    bench consumer "$messages" --topic plain --group filtered --sql 'price BETWEEN 10 AND 20'
    bench consumer "$messages" --topic plain --group ordered --ordered
    bench producer "$few" --topic timers --property TIMER_DELAY_MS=1000
    bench producer "$few" --topic levels --property DELAY=1
    bench producer "$few" --topic halves --property TRAN_MSG=true
    "$rmq_lite" clock advance 2s
    api GET overview
    api POST snapshot '{"name":"training"}'
    api POST restore '{"name":"training"}'
}

# What the console's Overview asks for, while groups are online.
console_load() {
    local producer page='page=true&own=true&max=50' rounds='#[1-10]'
    bench producer "$few" --topic spread --topics $((few / 10)) --queues 4
    bench producer "$few" --topic spread --topics $((few / 10)) --queues 4 --groups $((few / 10)) --rate 500 &
    producer=$!
    while kill -0 "$producer" 2> /dev/null; do
        api GET "overview?lists=false$rounds"
        api GET "topics?$page$rounds"
        api GET "groups?$page&sort=outstanding$rounds"
        api GET doctor
    done
    wait "$producer"
}

# Results are of no interest, and errors go to stderr.
exec > /dev/null
for store in --ephemeral "--data-dir=$work/data"; do
    start "$store"
    remoting_loads
    grpc_loads
    other_loads
    stop
done

# Recovery, which builds the queues again from the log.
rm -r "$work/data/broker/consumequeue"
start --data-dir "$work/data" --set flushDiskType=SYNC_FLUSH
bench producer "$messages" --topic plain
api POST reset '{}'
stop

for replication in --slave --raft=3; do
    start --ephemeral "$replication"
    remoting_loads
    bench producer "$messages" --topic plain --connections 1 --in-flight 1
    stop
done

start --ephemeral
console_load
stop

start --ephemeral --user training:training-secret
remoting_loads --user training:training-secret
"$rmq_lite" consume plain --group secure --count "$few" --tls --user training:training-secret
stop

for lesson in ordered transaction retry pop; do
    "$rmq_lite" demo "$lesson" --fast < /dev/null
done
