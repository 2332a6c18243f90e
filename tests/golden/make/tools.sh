#!/bin/bash
# Has other people's tools look at a server with live clients, and keeps what they ask and are answered.
#   tools.sh EXPORTER.jar DASHBOARD.jar           records a real Apache 5.3.3 into tests/golden/tools.jsonl
#   tools.sh EXPORTER.jar DASHBOARD.jar NAMESRV   shows what the tools make of a running server, and records nothing
# The jars are built from apache/rocketmq-exporter and apache/rocketmq-dashboard (mvn package; the dashboard's pages are not
# needed: -Dskip.npm -Dskip.installnodenpm). Needs mvn, JDK 25+, python3, curl. What the tools show is left in OUT (./tools-shown).
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
exporter=$(readlink -f "$1") dashboard=$(readlink -f "$2") target=${3:-}
out=${OUT:-tools-shown}
namesrv=${NAMESRV_PORT:-18876} broker=${BROKER_PORT:-18911} web=${WEB_PORT:-18082} metrics=${METRICS_PORT:-18557}
mkdir -p "$out"
work=$(mktemp -d)
pids=
finish() { for pid in $pids; do kill "$pid" 2> /dev/null || true; done; wait; rm -rf "$work"; }
trap finish EXIT
jars=${APACHE_LIB:-$work/server}
[ -e "$jars" ] || mvn -q -B -f "$here/../../handover/pom.xml" dependency:copy-dependencies -DincludeScope=runtime -DoutputDirectory="$jars"
javac -nowarn -cp "$jars/*" -d "$work/classes" "$here/Live.java"

if [ -z "$target" ]; then
    mkdir "$work/recorded"
    # Tools reach NameServer and broker at 127.0.0.2, where the recorder is; the live clients reach them as well, and are not kept.
    python3 "$here/record.py" run "$work/recorded" "127.0.0.2:$namesrv=127.0.0.1:$namesrv=namesrv" \
        "127.0.0.2:$broker=127.0.0.1:$broker=broker" \
        "127.0.0.2:$((broker - 2))=127.0.0.1:$((broker - 2))=broker" > "$work/recorder.out" &
    pids="$pids $!"
    APACHE_LIB=$jars APACHE_HEAP='-Xms128m -Xmx400m' "$here/../../clients/oracle/apache" start --namesrv-port "$namesrv" \
        --broker-port "$broker" --data-dir "$work/data" --ports-file "$work/ports" --set brokerIP1=127.0.0.2 > "$work/apache.out" 2>&1 &
    pids="$pids $!"
    for _ in $(seq 900); do [ -e "$work/ports" ] && break; kill -0 $!; sleep 0.1; done
    target=127.0.0.2:$namesrv
    record=1
fi

java -Xmx200m -XX:TieredStopAtLevel=1 -XX:+UseSerialGC -Drocketmq.client.logLevel=ERROR -Duser.home="$work" \
    -cp "$work/classes:$jars/*" Live "$target" > "$work/ids" &
pids="$pids $!"
for _ in $(seq 600); do [ -s "$work/ids" ] && break; kill -0 $!; sleep 0.1; done
read -r id offset_id < "$work/ids"

every='*/10 * * * * ?'
java -Xmx256m -XX:TieredStopAtLevel=1 -XX:+UseSerialGC -Duser.home="$work" -jar "$exporter" --server.port="$metrics" --grpc.server.port=$((metrics + 2)) \
    --rocketmq.config.namesrvAddr="$target" --task.collectTopicOffset.cron="$every" --task.collectProducer.cron="$every" \
    --task.collectConsumerOffset.cron="$every" --task.collectBrokerStatsTopic.cron="$every" --task.collectBrokerStats.cron="$every" \
    --task.collectBrokerRuntimeStats.cron="$every" > "$out/exporter.log" 2>&1 &
pids="$pids $!"
java -Xmx256m -XX:TieredStopAtLevel=1 -XX:+UseSerialGC -Duser.home="$work" -jar "$dashboard" --server.port="$web" \
    --rocketmq.config.dataPath="$work/dashboard" --rocketmq.config.namesrvAddrs[0]="$target" > "$out/dashboard.log" 2>&1 &
pids="$pids $!"

site=http://127.0.0.1:$web
page() { # page <name> <path> [<curl option>...]
    curl -s -m 30 -b "$work/cookies" -H "X-XSRF-TOKEN: $token" "${@:3}" "$site/$2" > "$out/$1.json" || echo "no answer" > "$out/$1.json"
    printf '%-28s %s\n' "$1" "$(head -c 150 "$out/$1.json" | tr '\n' ' ')"
}
form() { page "$1" "$2" -H 'Content-Type: application/json' -d "$3"; }
for _ in $(seq 300); do curl -s -o "$work/home" "$site/ops/homePage.query" && break; kill -0 $!; sleep 0.5; done
for _ in $(seq 60); do curl -s "http://127.0.0.1:$metrics/metrics" > "$work/metrics" && grep -q rocketmq_brokeruntime_ "$work/metrics" && break; sleep 0.5; done
curl -s "$site/cluster/list.query" > "$work/cluster"
address=$(sed 's/.*"brokerAddrs":{"0":"\([^"]*\).*/\1/' "$work/cluster")
name=$(sed 's/.*"brokerName":"\([^"]*\).*/\1/' "$work/cluster")
now=$(date +%s)000
# Changes need the token that the pages ask for first.
token=$(curl -s -c "$work/cookies" "$site/rocketmq-dashboard/csrf-token" | sed 's/.*"token":"\([^"]*\).*/\1/')
page cluster cluster/list.query
page broker-config "cluster/brokerConfig.query?brokerAddr=$address"
page topics topic/list.query
page topic-types topic/list.queryTopicType
page topic-stats 'topic/stats.query?topic=Orders'
page topic-route 'topic/route.query?topic=Orders'
page topic-consumers 'topic/queryConsumerByTopic.query?topic=Orders'
page topic-consumer-names 'topic/queryTopicConsumerInfo.query?topic=Orders'
page topic-config 'topic/examineTopicConfig.query?topic=Orders'
form topic-create topic/createOrUpdate.do '{"brokerNameList":["'"$name"'"],"topicName":"ByDashboard","writeQueueNums":2,"readQueueNums":2,"perm":6,"order":false,"messageType":"NORMAL"}'
form topic-send topic/sendTopicMessage.do '{"topic":"ByDashboard","key":"k","tag":"t","messageBody":"m","traceEnabled":true}'
page groups consumer/groupList.query
page group 'consumer/group.query?consumerGroup=billing'
page group-config 'consumer/examineSubscriptionGroupConfig.query?consumerGroup=billing'
page group-brokers 'consumer/fetchBrokerNameList.query?consumerGroup=billing'
page group-topics "consumer/queryTopicByConsumer.query?consumerGroup=billing&address=$address"
page group-connection "consumer/consumerConnection.query?consumerGroup=billing&address=$address"
client=$(sed 's/.*"clientId":"\([^"]*\).*/\1/' "$out/group-connection.json")
page group-running "consumer/consumerRunningInfo.query?consumerGroup=billing&jstack=false&clientId=$(echo "$client" | sed 's/#/%23/g;s/@/%40/g')"
form group-create consumer/createOrUpdate.do '{"brokerNameList":["'"$name"'"],"subscriptionGroupConfig":{"groupName":"by_dashboard","consumeEnable":true,"retryQueueNums":1,"retryMaxTimes":16,"brokerId":0,"whichBrokerWhenConsumeSlowly":1}}'
form group-reset consumer/resetOffset.do '{"consumerGroupList":["billing"],"topic":"Orders","resetTime":'"$now"',"force":true}'
page producer 'producer/producerConnection.query?producerGroup=shop&topic=Orders'
page message "message/viewMessage.query?topic=Orders&msgId=$id"
page message-by-offset-id "message/viewMessage.query?topic=Orders&msgId=$offset_id"
page message-by-key 'message/queryMessageByTopicAndKey.query?topic=Orders&key=order-0'
page messages "message/queryMessageByTopic.query?topic=Orders&begin=$((now - 600000))&end=$now"
form message-page message/queryMessagePageByTopic.query '{"topic":"Orders","pageNum":1,"pageSize":20,"taskId":"","begin":'$((now - 600000))',"end":'"$now"'}'
page message-again "message/consumeMessageDirectly.do?topic=Orders&consumerGroup=billing&msgId=$offset_id" -X POST
page trace "messageTrace/viewMessageTraceDetail.query?msgId=$id"
page trace-graph "messageTrace/viewMessageTraceGraph.query?msgId=$id"
form dead-letters dlqMessage/queryDlqMessageByConsumerGroup.query '{"topic":"%DLQ%billing","pageNum":1,"pageSize":20,"taskId":"","begin":'$((now - 600000))',"end":'"$now"'}'
form group-delete consumer/deleteSubGroup.do '{"groupName":"by_dashboard","brokerNameList":["'"$name"'"]}'
page topic-delete 'topic/deleteTopic.do?topic=ByDashboard' -X POST
page dashboard dashboard/topicCurrent.query
page proxies proxy/homePage.query
# Twice more: each of the exporter's tasks has seen the clients by then.
sleep 20
curl -s "http://127.0.0.1:$metrics/metrics" > "$out/metrics.txt"
echo "exporter: $(grep -v '^#' "$out/metrics.txt" | sed 's/[{ ].*//' | sort -u | wc -l) metrics, $(grep -c Exception "$out/exporter.log" || true) exceptions; dashboard: $(grep -c 'Exception' "$out/dashboard.log" || true)"
[ -z "${record:-}" ] || python3 "$here/record.py" tools "$work/recorded" "$here/../tools.jsonl"
