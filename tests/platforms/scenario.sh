#!/bin/bash
# tests/platforms/scenario.sh [--under wine|qemu] BINARY
# Runs Scenario.java, which drives BINARY with Apache's Java client: natively, under Wine (Windows) or under qemu (arm64 Linux).
# Needs mvn and a JDK, 25 or newer. If a tool is missing the test is skipped, or fails with STRICT=1. Works with bash 3.2.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
jars=$here/target/jars

usage() {
    echo "usage: tests/platforms/scenario.sh [--under wine|qemu] BINARY" >&2
    exit 2
}

under=native
tools=(mvn javac java)
if [ "${1:-}" = --under ]; then
    under=${2:-}
    case $under in
    wine) tools+=(wine wineserver x86_64-w64-mingw32-gcc) ;;
    qemu) tools+=(qemu-aarch64-static) ;;
    *) usage ;;
    esac
    shift 2
fi
[ $# = 1 ] || usage
[ -f "$1" ] || { echo "'$1' is not a file" >&2; exit 2; }
binary=$(cd "$(dirname "$1")" && pwd)/$(basename "$1")

for tool in "${tools[@]}"; do
    # macOS has a javac without a JDK, which only prints how to install one.
    if command -v "$tool" > /dev/null && { [ "$tool" != javac ] || javac -version > /dev/null 2>&1; }; then
        continue
    fi
    echo "skipped: the $under scenario with a Java client, because $tool is missing"
    [ "${STRICT:-0}" != 1 ] || exit 1
    exit 0
done

mkdir -p "$here/target"
work=$(mktemp -d "${TMPDIR:-/tmp}/rmq-lite-scenario.XXXXXX")
prefix=
clean_up() {
    if [ -n "$prefix" ]; then
        # Each prefix has its own wineserver, so this ends only what this run started.
        WINEPREFIX=$prefix wineserver -k || true
        WINEPREFIX=$prefix wineserver -w || true
        rm -rf "$prefix"
    fi
    rm -rf "$work"
}
trap clean_up EXIT

if [ ! "$jars/.complete" -nt "$here/pom.xml" ]; then
    mvn -q -B -f "$here/pom.xml" dependency:copy-dependencies -DincludeScope=runtime -DoutputDirectory="$work/jars"
    touch "$work/jars/.complete"
    # Another run may have fetched them meanwhile.
    [ "$jars/.complete" -nt "$here/pom.xml" ] || { rm -rf "$jars" && mv "$work/jars" "$jars"; }
fi
javac -J-XX:TieredStopAtLevel=1 -Xlint:all,-path -proc:none -cp "$jars/*" -d "$work/classes" "$here"/*.java
echo '<configuration><root level="OFF"/></configuration>' > "$work/classes/rmq.logback.xml"

if [ "$under" = wine ]; then
    prefix=$(mktemp -d "$here/target/wine.XXXXXX")
    # The overrides keep Wine from offering to download Mono and Gecko, and from writing menu entries.
    export WINEPREFIX=$prefix WINEDEBUG=-all WINEDLLOVERRIDES='mscoree,mshtml,winemenubuilder.exe='
    unset DISPLAY WAYLAND_DISPLAY
    wineserver -p
    wine wineboot --init > "$work/wineboot.log" 2>&1 || { cat "$work/wineboot.log" >&2; exit 1; }
    dll=$prefix/drive_c/windows/system32/bcryptprimitives.dll
    [ -e "$dll" ] || x86_64-w64-mingw32-gcc -Wall -Wextra -Werror -shared -o "$dll" "$here/bcryptprimitives.c" -ladvapi32
fi

java -Xmx300m -XX:+UseSerialGC -XX:TieredStopAtLevel=1 -XX:-UsePerfData -Duser.home="$work" -cp "$work/classes:$jars/*" \
    Scenario "$under" "$binary" "$work"
