#!/bin/bash
# Runs Clients.java with Apache's jars, for clients.test.js.
#   tests/ui/clients.sh NAMESRV
. "$(dirname "$0")/../handover/beside-apache.sh"
# Its own copies, because the tests beside Apache may be writing theirs.
jars+=-ui classes+=-ui
prepare "the console with Java clients" "$(dirname "$0")/Clients.java" >&2 < /dev/null
run Clients "$1"
