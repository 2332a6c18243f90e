#!/bin/bash
# Generates docs/reference/clients.md from the results of one run: the number of passed tests for each feature and client.
#   tests/clients/table.sh RESULTS           checks that the page matches the run
#   UPDATE_DOCS=1 tests/clients/table.sh …   writes it
# RESULTS has lines "client<tab>class or test<tab>method or nothing<tab>passed|skipped[<tab>reason]", made by run.sh.
set -euo pipefail
export LC_ALL=C # one order everywhere
here=$(cd "$(dirname "$0")" && pwd)
page=$here/../../docs/reference/clients.md

feature() { # feature <class or test>
    local pattern name
    while read -r pattern name; do
        # shellcheck disable=SC2053
        [[ $1 == $pattern ]] && { echo "$name"; return; }
    done < <(grep -v '^#' "$here/features.txt")
    echo "tests/clients/features.txt names no feature for $1" >&2
    return 1
}

made=$(
    echo "# Tested client features"
    echo
    echo "<!-- Generated from a test run by \`UPDATE_DOCS=1 make clients\`. -->"
    echo
    echo "Each cell counts the tests that pass with an unmodified client. A dash means that the client lacks the feature, or has"
    echo "no separate test for it. The newest Java clients run only the tests of features that are new in RocketMQ 5.4 and 5.5."
    echo
    echo "| Feature | Java 5.5.0, gRPC 5.2.2 | Java 5.3.3 | Java 4.9.8 | Go |"
    echo "|---|---|---|---|---|"
    cut -f 2 "$1" | sort -u | while read -r class; do
        name=$(feature "$class") || exit 1
        printf '%s\t%s\n' "$class" "$name"
    done | awk -F '\t' '
        NR == FNR { feature[$1] = $2; next }
        $4 == "passed" { rows[feature[$2]] = 1; count[feature[$2], $1]++ }
        END {
            clients = split("java-5.5.0 java-5.3.3 java-4.9.8 go", client, " ")
            for (row in rows) {
                line = "| " row
                for (at = 1; at <= clients; at++)
                    line = line " | " (count[row, client[at]] ? count[row, client[at]] : "–")
                print line " |"
            }
        }' - "$1" | sort
)
if [ -n "${UPDATE_DOCS:-}" ]; then
    echo "$made" > "$page"
elif ! diff "$page" <(echo "$made") >&2; then
    echo "docs/reference/clients.md does not match this run: UPDATE_DOCS=1 make clients" >&2
    exit 1
fi
