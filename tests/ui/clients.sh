#!/bin/bash
# Runs Clients.java with Apache's jars, for clients.test.js.
#   tests/ui/clients.sh NAMESRV
. "$(dirname "$0")/../handover/beside-apache.sh"
prepare "the console with Java clients" "$(dirname "$0")/Clients.java" >&2 < /dev/null
run Clients "$1"
