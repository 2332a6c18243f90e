#!/bin/bash
# The image that takes the place of Apache's, without a container engine: what a Testcontainers recipe for apache/rocketmq does
# to its container is done to a root directory laid out as the Dockerfile's stage `apache` says, and a client then sends a
# message through the mapped port.
#   tests/image/apache.sh BINARY        a static one, as run.sh builds it
# Needs busybox and root, for a network of its own, in which the ports of the recipe are free. STRICT=1: what is missing is a
# failure.
set -euo pipefail
cd "$(dirname "$0")/../.."

missing() {
    echo "skipped: the test of the image for Apache's recipes, because $1"
    [ "${STRICT:-0}" != 1 ] || exit 1
    exit 0
}
command -v busybox > /dev/null || missing "busybox is missing (busybox-static)"
[ "$(id -u)" = 0 ] || missing "only root may make a network here"
binary=$(readlink -f "$1")
if [ -z "${2:-}" ]; then
    root=$(mktemp -d)
    trap 'rm -rf "$root"' EXIT
    # Whatever is started in there ends with it.
    unshare --net --mount --pid --fork --kill-child "$0" "$binary" "$root"
    exit
fi
root=$2
busybox ip link set lo up

# The stage: busybox and bash in place of the base image and its packages, and what is copied to where.
mkdir -p "$root"/{bin,dev,etc,proc,tmp,root}
# As every container has them.
mknod -m 666 "$root/dev/null" c 1 3
mount -t proc proc "$root/proc"
echo "127.0.0.1 localhost" > "$root/etc/hosts"
cp "$(command -v busybox)" "$root/bin/busybox"
chroot "$root" /bin/busybox --install -s /bin
. tests/image/dockerfile.sh
. tests/image/wait.sh
stage=$(stage_of apache)
lay_out "$root" "$binary"
said RUN | grep -q '^apk add .* bash'
cp "$(command -v bash)" "$root/bin/bash"
for library in $(libraries_of "$root/bin/bash"); do cp --parents "$library" "$root"; done
version=$(said ARG | sed -n 's/^version=//p')
read -r -a variables <<< "$(said ENV | sed "s/\$version/$version/g")"
in_image() { chroot "$root" /bin/env -i PATH=/usr/local/bin:/bin "${variables[@]}" /bin/sh -c "$1"; }
in_image "set -e; $(said RUN | grep -v '^apk ')"
inside() { in_image "cd $(said WORKDIR); $1"; } # as `docker exec` does
entrypoint=$(said ENTRYPOINT | words)

# The recipe: this command, and then three changes of the broker's configuration from outside.
inside $'#!/bin/bash\n./mqnamesrv &\n./mqbroker -n localhost:9876' > "$root/log" 2>&1 &
update() { echo "./mqadmin updateBrokerConfig -b localhost:10911 -k $1 -v $2"; }
# Below the ephemeral range, where a connection of mqadmin could hold the port.
mapped=30000
recipe="$(update brokerIP1 127.0.0.1) && $(update listenPort $mapped) && $(update brokerPermission 6)"
configure() { inside "$recipe" > "$root/said" 2>&1; }
# Testcontainers waits for the exposed ports.
retry listens 9876 || { cat "$root/log" >&2; exit 1; }
retry configure || { cat "$root/said" "$root/log" >&2; exit 1; }
[ "$(grep -c '^update broker config success, localhost:10911$' "$root/said")" = 3 ] || { cat "$root/said" "$root/log" >&2; exit 1; }

# The container engine's part: the mapped port leads to that of the broker.
busybox nc -ll -p "$mapped" -e busybox nc 127.0.0.1 10911 &
retry listens "$mapped" || { echo "nothing listens on the mapped port $mapped" >&2; exit 1; }
sent=$("$binary" bench producer -n 127.0.0.1:9876 --messages 100 --quiet --json)
grep -q '"errors":0' <<< "$sent" || { echo "$sent" >&2; cat "$root/log" >&2; exit 1; }
# The scripts are also given to a shell, as compose files do.
created=$(inside "sh mqadmin updateTopic -n localhost:9876 -c DefaultCluster -t orders")
grep -q 'create topic to 127.0.0.1:.* success.' <<< "$created" || { echo "$created" >&2; exit 1; }
# Apache's compose file has the proxy in a container of its own, which knows the NameServer only.
inside "NAMESRV_ADDR=localhost:9876 sh mqproxy" > "$root/proxy" 2>&1 &
retry grep -qs '^rocketmq-proxy startup successfully' "$root/proxy" || { cat "$root/proxy" "$root/log" >&2; exit 1; }
# A message to `orders`, as a 5.x client sends it.
echo '{"at_ms": 0, "client": "c", "request": "SendMessage", "fields": {"x-mq-client-id": "c"}, "body": "ChwKCBIGb3JkZXJzGgQaAjAxIgpieSBtcXByb3h5"}' > "$root/call"
sent=$(ROCKETMQ_ENDPOINTS=127.0.0.1:8081 RMQ_LITE_BROKER=- RMQ_LITE_WEB=- "$binary" replay "$root/call")
grep -q ' OK$' <<< "$sent" || { echo "$sent" >&2; cat "$root/proxy" "$root/log" >&2; exit 1; }
expect() { # expect <pattern> <command in the image>
    inside "$2" > "$root/said" 2>&1 || true
    grep -q -e "$1" "$root/said" || { echo "no '$1' from: $2" >&2; cat "$root/said" >&2; exit 1; }
}
expect '^Send shutdown request to mqproxy' 'sh mqshutdown proxy'
[ -d "$root/home/rocketmq/store/commitlog" ] || { echo "the store is not where Apache's compose files mount it" >&2; exit 1; }
# shellcheck disable=SC2016 # the variable is the image's
expect '^brokerName=broker-a' "$entrypoint"' bash -c "$ROCKETMQ_HOME/bin/mqbroker -c $ROCKETMQ_HOME/conf/broker.conf -p"'
expect '^namesrvAddr=ns:9876' "$entrypoint broker -n ns:9876 autoCreateTopicEnable=true -p"
expect '^listenPort=9876' "NODE_ROLE=nameserver $entrypoint dummy -p"
expect '^brokerRole=SLAVE' 'sh /home/rocketmq/rocketmq-4.9.4/bin/mqbroker -c ../conf/2m-2s-sync/broker-b-s.properties -p'
expect '^dLegerSelfId=n2' './mqbroker -c ../conf/dledger/broker-n2.conf -p'
expect '^storePathRootDir=/opt/store' "JAVA_OPT_EXT='-Xmx1g -Duser.home=/opt' sh mqbroker -p"
expect '^orders$' 'sh tools.sh -Drocketmq.namesrv.addr=localhost:9876 org.apache.rocketmq.tools.command.MQAdminStartup topicList'
expect 'has no Java' 'sh tools.sh org.apache.rocketmq.example.quickstart.Producer'
expect '^storePathRootDir=/root/store' 'mkdir /root/store; HOME=/home/new sh mqbroker -p'
echo "image: a Testcontainers recipe for apache/rocketmq works with the stage apache, and so does mqproxy"
