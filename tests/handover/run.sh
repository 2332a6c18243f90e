#!/bin/bash
# Tests beside a real Apache RocketMQ. Without arguments, all parts run.
#   RMQ_LITE_BIN=target/debug/rmq-lite tests/handover/run.sh [store|versions|security]...
# store hands one directory from rmq-lite to Apache 5.3.3 and back, after clean stops and after kill -9, and that of a member of a
# Raft group to Apache: HandOver.java. versions hands LMQs, their offsets and recalled timers to Apache 5.3.3 and 5.5.1 and back:
# Versions.java. security compares access control with 5.3.3 and 5.5.0: security/Security.java.
# SEED repeats its random policies and requests.
. "$(dirname "$0")/beside-apache.sh"
oracle=$handover/../clients/oracle
[ $# -gt 0 ] || set -- store versions security
prepare "the tests beside Apache" "$handover/HandOver.java" "$handover/Export.java" "$handover/Versions.java" "$handover"/security/*.java
# Not left to the first start of a server: two may start at once.
javac -J-XX:TieredStopAtLevel=1 -cp "$jars/*" -d "$handover/target/oracle-classes" "$oracle/ApacheServer.java"
export APACHE_LIB=$jars APACHE_HEAP="${APACHE_HEAP:--Xms128m -Xmx400m} -XX:TieredStopAtLevel=1"
status=0
for part; do
    case $part in
    store)
        (run HandOver "$bin" "$oracle/apache") || status=1 ;;
    versions)
        fetch "$jars-5.5.1" -Drocketmq.version=5.5.1
        # Side by side, because most of the time is spent waiting for timers and for Apache to stop.
        (run Versions "$bin" "$oracle/apache" "$jars") &
        older=$!
        (run Versions "$bin" "$oracle/apache" "$jars-5.5.1") || status=1
        wait "$older" || status=1 ;;
    security)
        # Beside the other jars, so that both versions use the classes compiled above.
        fetch "$jars-5.5.0" -Drocketmq.version=5.5.0
        (run Security "$bin" "$oracle/apache" "$jars" "$jars-5.5.0") || status=1 ;;
    *)
        echo "unknown part: $part" >&2; exit 2 ;;
    esac
done
exit "$status"
