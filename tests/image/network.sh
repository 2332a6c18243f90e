#!/bin/bash
# The addresses that the image's server hands out, and what its console allows, behind port maps like Docker Desktop's.
#   tests/image/network.sh BINARY [CLIENT...]
# CLIENT is a command that also runs on the laptop, with NAMESRV_ADDR and ROCKETMQ_ENDPOINTS. There are three network namespaces:
#   laptop      loopback only; its mapped ports lead through the engine, so it cannot reach the container's address
#   engine      the container's gateway 172.17.0.1, and every other source address
#   container   172.17.0.2/16
# Needs root, ip, busybox and curl. STRICT=1: a missing tool is a failure.
set -euo pipefail
self=$(readlink -f "$0") binary=$(readlink -f "$1")
shift

missing() {
    echo "skipped: the test of the image's network, because $1"
    [ "${STRICT:-0}" != 1 ] || exit 1
    exit 0
}
if [ $$ != 1 ]; then
    for tool in ip busybox curl; do command -v "$tool" > /dev/null || missing "$tool is missing"; done
    [ "$(id -u)" = 0 ] || missing "only root may create network namespaces"
    scratch=$(mktemp -d)
    trap 'rm -rf "$scratch"' EXIT
    # The processes, mounts and namespaces end with the inner script.
    unshare --net --mount-proc --pid --fork --kill-child env "IMAGE_SCRATCH=$scratch" "$self" "$binary" "$@"
    exit
fi
cd "$(dirname "$self")/../.."
root=$IMAGE_SCRATCH/root log=$IMAGE_SCRATCH/log
unset NAMESRV_ADDR RMQ_LITE_WEB RMQ_LITE_WEB_TOKEN

fail() {
    echo "the test of the image's network failed: $1" >&2
    cat "$log" >&2
    exit 1
}
expect() { [ "$2" = "$3" ] || fail "$1: expected '$2', got '$3'"; }

. tests/image/dockerfile.sh
. tests/image/wait.sh
touch "$log"
stage=$(stage_of scratch)
mkdir -p "$root/proc"
lay_out "$root" "$binary"
mount -t proc proc "$root/proc"
read -r -a variables <<< "$(said ENV | tr '\n' ' ')"
read -r -a command <<< "$(said CMD | words)"

mount -t tmpfs tmpfs /run
ip link set lo up
for name in engine container; do
    ip netns add $name
    ip -n $name link set lo up
done
ip -n engine link add eth0 type veth peer name eth0 netns container
for address in 172.17.0.1/16 172.17.0.3/16 192.168.65.1/32 203.0.113.7/32; do ip -n engine address add $address dev eth0; done
ip -n container address add 172.17.0.2/16 dev eth0
for name in engine container; do ip -n $name link set eth0 up; done
ip -n container route add default via 172.17.0.1
for map in 9876:9876 10911:10911 18081:8081 8082:8082; do
    busybox nc -ll -p "${map%:*}" -e "$(command -v ip)" netns exec engine busybox nc 172.17.0.2 "${map#*:}" &
    retry listens "${map%:*}" || fail "nothing listens on the mapped port ${map%:*}"
done
come_from() { ip -n engine route replace 172.17.0.2 dev eth0 src "$1"; }

server=
start() { # start [VARIABLE=VALUE]...: replaces the server with one that has these variables besides the image's
    [ -z "$server" ] || { kill "$server" && wait "$server"; }
    local inside=(ip netns exec container env -i "PATH=$PATH" "${variables[@]}" "$@" chroot "--userspec=$(said USER)" "$root" /rmq-lite)
    "${inside[@]}" "${command[@]}" > "$log" 2>&1 &
    server=$!
    "${inside[@]}" ready --any --wait 60 > /dev/null || fail "the server did not start"
}
broker_for() { # broker_for <source>: the broker's address in a route
    come_from "$1"
    ip netns exec engine "$binary" mqadmin topicRoute -n 172.17.0.2:9876 -t TBW102 | grep -o '[0-9.]*:10911' | sort -u
}
post() { # post <call> <body> [curl flag]...: the HTTP status
    curl -sS --noproxy '*' -m 60 -o /dev/null -w '%{http_code}' -H 'Content-Type: application/json' -d "$2" "${@:3}" "http://127.0.0.1:8082/api/v1/$1"
}
run_client() {
    [ $# = 0 ] || NAMESRV_ADDR=127.0.0.1:9876 ROCKETMQ_ENDPOINTS=127.0.0.1:18081 "$@" || fail "the client exited with $?"
}
expect_reads_only() { # expect_reads_only <status of a change>
    expect await 200 "$(post await '{"topic": "orders"}')"
    expect expect 200 "$(post expect '{"topic": "orders", "settle": "1ms"}')"
    expect idle 200 "$(post idle '{"topic": "orders"}')"
    expect "reset without the token" "$1" "$(post reset '{}')"
}

start
expect "a neighbour" 172.17.0.2:10911 "$(broker_for 172.17.0.3)"
for source in 172.17.0.1 203.0.113.7 192.168.65.1; do
    expect "a port map from $source" 127.0.0.1:10911 "$(broker_for $source)"
    "$binary" send -n 127.0.0.1:9876 orders hello > /dev/null || fail "a send from $source"
    expect_reads_only 403
done
run_client "$@"

start RMQ_LITE_WEB_TOKEN=secret RMQ_LITE_ADVERTISE=127.0.0.1
expect_reads_only 401
said=$("$binary" clock advance 1s --web http://127.0.0.1:8082 2>&1) && fail "the clock advanced without the token"
[[ $said == *"set RMQ_LITE_WEB_TOKEN"* ]] || fail "the error does not say how to pass the token: $said"
expect "reset with the token" 200 "$(post reset '{}' -H 'Authorization: Bearer secret')"
# QueryRoute for topic T by a client that is configured with h:18081. In the response, 18081 is the varint a1 8d 01.
route=$(printf '\0\0\0\0\x12\x0a\x03\x12\x01T\x12\x0b\x08\x03\x12\x07\x0a\x01h\x10\xa1\x8d\x01' |
    curl -sS --noproxy '*' -m 60 --http2-prior-knowledge -H 'Content-Type: application/grpc' -H 'x-mq-client-id: c' --data-binary @- \
        http://127.0.0.1:18081/apache.rocketmq.v2.MessagingService/QueryRoute | od -An -v -tx1 | tr -d ' \n')
[[ $route == *3132372e302e302e3110a18d01* ]] || fail "the gRPC route does not have 127.0.0.1:18081: $route"
run_client "$@"

expect_no_port_maps() {
    for source in 172.17.0.1 192.168.65.1; do expect "$1, from $source" 172.17.0.2:10911 "$(broker_for $source)"; done
}
start container=
expect_no_port_maps "outside a container"
for marker in .dockerenv run/.containerenv; do
    install -D /dev/null "$root/$marker"
    start container=
    expect "with /$marker" 127.0.0.1:10911 "$(broker_for 192.168.65.1)"
    rm "$root/$marker"
done
start KUBERNETES_SERVICE_HOST=kubernetes
expect_no_port_maps "in Kubernetes"
install -d "$root/sys/class/net/eth0/device"
start
expect_no_port_maps "in the host's network"

# The engine has no default route, like a container in an internal network.
come_from 172.17.0.3
ip netns exec engine env "HOME=$IMAGE_SCRATCH" "$binary" broker -n 172.17.0.2:9876 --set brokerName=isolated >> "$log" 2>&1 &
registered() { ip netns exec engine "$binary" mqadmin clusterList -n 172.17.0.2:9876 | grep -E 'isolated +0 +172.17.0.3:10911' > /dev/null; }
retry registered || fail "a broker without a default route did not register its address"
echo "image: clients behind port maps get a reachable address, and can wait for messages without the token"
