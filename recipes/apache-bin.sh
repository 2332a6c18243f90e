#!/bin/sh
# Stands for each of the scripts in the bin directory of Apache's image, and acts by the name under which it is called.
name=${0##*/}

case $name in
docker-entrypoint.sh)
    case "$1 ${NODE_ROLE:-}" in
    'nameserver '* | *' nameserver') name=mqnamesrv ;;
    'broker '* | *' broker') name=mqbroker ;;
    'controller '* | *' controller') name=mqcontroller ;;
    *) exec "$@" ;;
    esac
    [ $# = 0 ] || shift
    ;;
runserver.sh | runbroker.sh | tools.sh)
    # Options for the JVM, then a class.
    while case ${1:-} in -*) true ;; *) false ;; esac; do
        export JAVA_OPT_EXT="${JAVA_OPT_EXT:-} $1"
        shift
    done
    case ${1:-} in
    *.NamesrvStartup) name=mqnamesrv ;;
    *.BrokerStartup) name=mqbroker ;;
    *.ProxyStartup) name=mqproxy ;;
    *.MQAdminStartup) name=mqadmin ;;
    *)
        echo "$name: this image has no Java to run \"${1:-}\"; use \`rmq-lite send\` and \`rmq-lite consume\` to try the server" >&2
        exit 1
        ;;
    esac
    shift
    ;;
mqshutdown)
    case ${1:-} in
    namesrv | broker | proxy) ;;
    *) echo "Usage: mqshutdown broker | namesrv | proxy"; exit 1 ;;
    esac
    # The shell of a waiting script has the same name, so the executable decides.
    processes=
    for process in $(pidof "mq$1"); do
        [ "$(readlink "/proc/$process/exe")" != /opt/rmq-lite/rmq-lite ] || processes="$processes $process"
    done
    [ -n "$processes" ] || { echo "No mq$1 running."; exit 1; }
    for process in $processes; do
        kill "$process" && echo "Send shutdown request to mq$1($process) OK"
    done
    exit
    ;;
esac

if [ "$name" = mqcontroller ]; then
    echo "mqcontroller: rmq-lite has no controller mode; for automatic failover use the files in conf/dledger" >&2
    exit 1
fi

# Images that run as root keep their data in /root, and their compose files mount it there.
case $name in mqnamesrv) data=namesrv ;; *) data=store ;; esac
[ ! -d "/root/$data" ] || [ -d "$HOME/$data" ] || export HOME=/root
# The two system properties that say where the data and the NameServer are.
set -f
for option in ${JAVA_OPT:-} ${JAVA_OPT_EXT:-}; do
    case $option in
    -Duser.home=*) export HOME="${option#*=}" ;;
    -Drocketmq.namesrv.addr=*) export NAMESRV_ADDR="${option#*=}" ;;
    esac
done
exec "/opt/rmq-lite/$name" "$@"
