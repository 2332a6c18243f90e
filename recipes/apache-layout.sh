#!/bin/sh
# Lays out ROCKETMQ_HOME as scripts expect it in Apache's image: bin/, conf/, and the same directory under every version's name.
set -eu
cd /opt/rmq-lite
for name in mqnamesrv mqbroker mqproxy mqadmin; do ln -s rmq-lite "$name"; done
mkdir -p /usr/local/bin "$ROCKETMQ_HOME/bin" "$ROCKETMQ_HOME/conf" /home/rocketmq/logs
ln -s /opt/rmq-lite/rmq-lite /usr/local/bin/
for name in mqnamesrv mqbroker mqproxy mqadmin mqshutdown mqcontroller runserver.sh runbroker.sh tools.sh docker-entrypoint.sh; do
    cp apache-bin.sh "$ROCKETMQ_HOME/bin/$name"
done

cd /home/rocketmq
for version in 4.5.0 4.5.1 4.5.2 4.6.0 4.6.1 4.7.0 4.7.1 4.8.0 4.9.0 4.9.1 4.9.2 4.9.3 4.9.4 4.9.5 4.9.6 4.9.7 4.9.8 \
    5.0.0 5.1.0 5.1.1 5.1.2 5.1.3 5.1.4 5.2.0 5.3.0 5.3.1 5.3.2 5.3.3 5.3.4 5.4.0 5.5.0 5.5.1; do
    [ -e "rocketmq-$version" ] || ln -s "${ROCKETMQ_HOME##*/}" "rocketmq-$version"
done

cd "$ROCKETMQ_HOME/conf"
broker() { # broker <file> <name> <id> <role>
    mkdir -p "$(dirname "$1")"
    printf '%s\n' 'brokerClusterName = DefaultCluster' "brokerName = $2" "brokerId = $3" 'deleteWhen = 04' 'fileReservedTime = 48' \
        "brokerRole = $4" 'flushDiskType = ASYNC_FLUSH' > "$1"
}
broker broker.conf broker-a 0 ASYNC_MASTER
broker 2m-noslave/broker-trace.properties broker-trace 0 ASYNC_MASTER
for name in broker-a broker-b; do
    broker "2m-noslave/$name.properties" "$name" 0 ASYNC_MASTER
    broker "2m-2s-async/$name.properties" "$name" 0 ASYNC_MASTER
    broker "2m-2s-sync/$name.properties" "$name" 0 SYNC_MASTER
    broker "2m-2s-async/$name-s.properties" "$name" 1 SLAVE
    broker "2m-2s-sync/$name-s.properties" "$name" 1 SLAVE
done
mkdir dledger
for number in 0 1 2; do
    printf '%s\n' brokerClusterName=RaftCluster brokerName=RaftNode00 "listenPort=309$((number + 1))1" namesrvAddr=127.0.0.1:9876 \
        "storePathRootDir=/tmp/rmqstore/node0$number" enableDLegerCommitLog=true dLegerGroup=RaftNode00 \
        'dLegerPeers=n0-127.0.0.1:40911;n1-127.0.0.1:40912;n2-127.0.0.1:40913' "dLegerSelfId=n$number" > "dledger/broker-n$number.conf"
done
echo '{"rocketMQClusterName": "DefaultCluster"}' > rmq-proxy.json
# The example user of Apache's documentation, with which its mqadmin signs requests.
printf '%s\n' 'accessKey: rocketmq2' 'secretKey: 12345678' > tools.yml
# For `user: rocketmq` and `user: "3000:3000"`.
echo 'rocketmq:x:3000:3000::/home/rocketmq:/bin/bash' >> /etc/passwd
echo 'rocketmq:x:3000:' >> /etc/group
chown -R 3000:3000 /home/rocketmq
