#!/bin/bash
# Tests of rmq-lite with unmodified Apache clients: Java 5.5.0, 5.3.3 and 4.9.8 (Maven 3.10 and JDK 25, or newer), Go.
#   RMQ_LITE_BIN=target/debug/rmq-lite tests/clients/run.sh [java-5.5.0|java-5.3.3|java-4.9.8|go|first-steps|grpc|lessons|kill-loop|raft-kill-loop]...
# Without arguments the first four kinds of clients. first-steps runs the programs of docs/clients.md, but for those by gRPC in other
# languages than Java, which grpc runs, with tests of what else their clients can do. kill-loop kills the server ROUNDS times (50)
# under load, raft-kill-loop kills and stops members of a Raft group as often; SEED repeats a run. lessons runs the snippets and
# commands that `rmq-lite demo` prints. `make test-all` runs all of them.
# STRICT=1: a missing tool is a failure, and so is a test that leaves itself out, unless its client lacks what it is about;
# otherwise either is named and left out.
set -uo pipefail
here=$(cd "$(dirname "$0")" && pwd)
if [ -n "${RMQ_LITE_BIN:-}" ]; then
    [ -x "$RMQ_LITE_BIN" ] || { echo "RMQ_LITE_BIN=$RMQ_LITE_BIN cannot be executed" >&2; exit 2; }
    export RMQ_LITE_BIN=$(readlink -f "$RMQ_LITE_BIN")
elif [ -z "${NAMESRV_ADDR:-}" ]; then
    echo "set RMQ_LITE_BIN to the rmq-lite executable, or NAMESRV_ADDR to a running server" >&2; exit 2
fi
[ $# -gt 0 ] || set -- java-5.5.0 java-5.3.3 java-4.9.8 go
failed=
acl=
# What passed, for the table in docs/reference/clients.md.
results=$(mktemp)
trap 'rm -f "$results" "$results.go"' EXIT

java_tests() { # java_tests <part> <Maven flag>...: the servers' files are kept only after a failure
    local scratch
    scratch=$(mktemp -d) || exit
    if (cd "$here/java" && TMPDIR=$scratch mvn -q -B test -Dscratch="$scratch" "${@:2}"); then
        rm -rf "$scratch"
    else
        echo "$1: the servers' logs and data are in $scratch" >&2
        failed="$failed $1"
    fi
}

java_results() { # java_results <part>: from surefire's reports
    local report
    for report in "$here/java/target/${1#java-}"/surefire-reports/TEST-*.xml; do
        awk -v part="$1" '
            function value(name) { return match($0, " " name "=\"[^\"]*\"") ? substr($0, RSTART + length(name) + 3, RLENGTH - length(name) - 4) : "" }
            /<testcase / { name = value("name"); class = value("classname"); outcome = "passed"; reason = ""; sub(/\(.*/, "", name); sub(/.*\./, "", class) }
            /<skipped/ { outcome = "skipped"; reason = $0; sub(/.*TestAbortedException: (Assumption failed: )?/, "", reason) }
            /<failure|<error/ { outcome = "failed" }
            /<testcase .*\/>/ || /<\/testcase>/ { print part "\t" class "\t" name "\t" outcome (reason == "" ? "" : "\t" reason) }' "$report"
    done >> "$results"
}

left_out() { # left_out <part>: names tests that did not run although their client could
    local tests
    tests=$(awk -F '\t' -v part="$1" '$1 == part && $4 == "skipped" && $5 !~ /^this client has no / { print "skipped: " $2 " " $3 ": " $5 }' "$results")
    [ -n "$tests" ] || return 0
    echo "$tests"
    [ "${STRICT:-0}" != 1 ] || failed="$failed $1($tests)"
}

needs() { # needs <tool>: true when it is there
    command -v "$1" > /dev/null && return 0
    echo "skipped: $1 is missing"
    [ "${STRICT:-0}" != 1 ] || failed="$failed $1(missing)"
    return 1
}

first_steps() { # first_steps <directory> <command...>: the program receives what it sent
    local said
    # Without colours, which some versions of Maven reset in front of every line.
    said=$(cd "$here/$1" && timeout 300 "$RMQ_LITE_BIN" run -- "${@:2}" 2>&1 | sed $'s/\e\\[[0-9;]*m//g')
    # A client that logs to the standard error may have begun a line there.
    grep -q 'received order 1$' <<< "$said" && return
    echo "$1 did not receive its message:" >&2
    tail -40 <<< "$said" >&2
    failed="$failed $1"
}

features() { # [acl=<file>] features <directory> <command...>: the tests pass; what their client lacks is named
    local said code=0
    said=$(cd "$here/$1" && timeout 300 "$RMQ_LITE_BIN" run ${acl:+--acl "$acl"} -- "${@:2}" 2>&1) || code=$?
    grep -o 'this client has no .*' <<< "$said" | sed "s|^|$1: |"
    [ "$code" = 0 ] && return
    echo "$1 cannot do what it should:" >&2
    tail -100 <<< "$said" >&2
    failed="$failed $1(${acl:+secured }features)"
}

secured() { # secured <directory> <command...>: the tests pass against a server with the users of acl.yml
    acl=$here/acl.yml features "$@"
}

python_client() { # sets $python to an environment that has the client by gRPC
    python=$here/first-steps/python-grpc/target
    [ -e "$python/bin/python" ] || python3 -m venv "$python"
    "$python/bin/pip" install -q --disable-pip-version-check rocketmq-python-client==5.1.2
}

for part; do
    began=$SECONDS
    case $part in
    kill-loop | raft-kill-loop)
        { needs mvn && needs javac; } || continue
        class=KillLoop
        [ "$part" = kill-loop ] || class=RaftKillLoop
        java_tests "$part" -Dtest=$class -Dkill.rounds="${ROUNDS:-50}" ${SEED:+"-Dkill.seed=$SEED"} ;;
    first-steps)
        if needs mvn && needs javac; then
            first_steps first-steps/java mvn -q -B compile exec:java
            # Strict, or the route lookup would create the shuffle topic before the library does.
            RMQ_LITE_STRICT=5.5 first_steps streams mvn -q -B compile exec:java
            first_steps first-steps/java-grpc mvn -q -B compile exec:java
            first_steps first-steps/spring-grpc mvn -q -B spring-boot:run
            first_steps first-steps/spring mvn -q -B spring-boot:run
            first_steps first-steps/spring-cloud-stream mvn -q -B spring-boot:run
            secured first-steps/spring mvn -q -B spring-boot:test-run
            if needs python3; then
                export ROCKETMQ_JARS=$here/first-steps/java/target/jars
                python=$here/first-steps/python/target
                mvn -q -B -f "$here/first-steps/java/pom.xml" dependency:copy-dependencies -DincludeScope=runtime -DoutputDirectory="$ROCKETMQ_JARS"
                [ -e "$python/bin/python" ] || python3 -m venv "$python"
                "$python/bin/pip" install -q --disable-pip-version-check JPype1==1.8.1
                first_steps first-steps/python "$python/bin/python" first_steps.py
            fi
        fi
        if needs go; then
            first_steps go go run ./firststeps
        fi ;;
    grpc)
        installed=()
        if needs python3; then
            python_client
            first_steps first-steps/python-grpc "$python/bin/python" first_steps.py
            features first-steps/python-grpc "$python/bin/python" features.py
            secured first-steps/python-grpc "$python/bin/python" acl.py
            installed+=(Python)
        fi
        if needs npm; then
            (cd "$here/first-steps/node" && npm install --silent --no-audit --no-fund --no-package-lock)
            first_steps first-steps/node node first-steps.js
            features first-steps/node node features.js
            secured first-steps/node node acl.js
            installed+=(Node)
        fi
        if needs go; then
            first_steps first-steps/go-grpc go run .
            features first-steps/go-grpc go test -count=1 -v -skip '^Test(Acl|V55)'
            secured first-steps/go-grpc go test -count=1 -v -run '^TestAcl'
            installed+=(Go)
        fi
        [ ${#installed[@]} = 0 ] || features . ./priority-and-lite.sh "${installed[@]}"
        if needs cargo; then
            (cd "$here/first-steps/rust" && cargo build --quiet --locked --examples --test features)
            first_steps first-steps/rust cargo run --locked --example first-steps
            features first-steps/rust cargo test --locked --test features
        fi ;;
    lessons)
        { needs mvn && needs javac && needs go && needs python3; } || continue
        # With the libraries of the other parts, so that nothing is fetched or compiled twice.
        built=$here/lessons/target examples=$here/../../examples/lessons
        mvn -q -B -f "$here/java/pom.xml" dependency:build-classpath -Dmdep.outputFile="$built/classpath" &&
            javac -proc:none -cp "$(< "$built/classpath")" -d "$built" "$examples"/*.java "$here/lessons/Mqadmin.java" &&
            go -C "$here/go" build -o "$built/lessons" "$examples/lessons.go" &&
            go -C "$here/first-steps/go-grpc" build -o "$built/pop" "$examples/pop.go" &&
            go -C "$here/first-steps/go-grpc" build -o "$built/types" "$examples/types.go" &&
            python_client && "$python/bin/python" "$here/lessons/test.py" || failed="$failed $part" ;;
    java-*)
        { needs mvn && needs javac; } || continue
        rm -rf "$here/java/target/${part#java-}/surefire-reports"
        java_tests "$part" -Drocketmq.version="${part#java-}"
        java_results "$part"
        left_out "$part" ;;
    go)
        needs go || continue
        (cd "$here/go" && go vet ./... && go test -count=1 -v ./... > "$results.go" 2>&1) || {
            cat "$results.go" >&2
            failed="$failed $part"
        }
        # What a test says of its skipping stands in the line before.
        awk -v OFS='\t' '
            /^--- PASS: / { print "go", $3, "", "passed" }
            /^--- SKIP: / { sub(/^ *[^ ]*: /, "", before); print "go", $3, "", "skipped", before }
            { before = $0 }' "$results.go" >> "$results"
        left_out "$part" ;;
    *)
        echo "unknown part: $part" >&2; exit 2 ;;
    esac
    echo "$part: $((SECONDS - began)) s"
done
# Only a run of all clients can tell what is proved.
if [ -z "$failed" ] && [ "$(cut -f 1 "$results" | sort -u | wc -l)" = 4 ]; then
    "$here/table.sh" "$results" || failed=" table"
fi
[ -z "$failed" ] || { echo "failed:$failed" >&2; exit 1; }
