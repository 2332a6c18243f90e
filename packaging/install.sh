#!/bin/sh
# Installs rmq-lite from its archive after verifying the archive's checksum. See usage().
set -eu

# dist.sh sets this in the copy that is attached to a release.
release_url=''

usage() {
    cat << 'END'
Usage: install.sh [--from DIR|URL] [--prefix DIR] [--target TARGET]

  --from    directory or http, https or file URL with SHA256SUMS and the archives
            (default: this script's directory, or its release)
  --prefix  install into DIR/bin and DIR/share (default: ~/.local)
  --target  the platform, such as aarch64-apple-darwin (default: this machine's)

A value may also follow an equals sign: --prefix=DIR.

Exit status: 0 installed, 2 usage error, 3 no archive is available, 1 any other error, such as a wrong checksum.
END
}

# fail <status> <message>
fail() {
    printf 'install.sh: %s\n' "$2" >&2
    exit "$1"
}

has() { command -v "$1" > /dev/null; }

# trim_slashes <path>: prints the path without trailing slashes, unless it is the root
trim_slashes() { printf '%s\n' "$1" | sed 's|\(.\)/*$|\1|'; }

# expand_tilde <path>: shells do not expand the tilde in --prefix=~/.local
expand_tilde() {
    case $1 in
    \~ | \~/*) printf '%s\n' "$HOME${1#?}" ;;
    *) printf '%s\n' "$1" ;;
    esac
}

# decode_percent <text>: decodes the %XX escapes of a URL
decode_percent() {
    rest=$1
    while [ -n "$rest" ]; do
        case $rest in
        %[0-9A-Fa-f][0-9A-Fa-f]*)
            digits=${rest%"${rest#???}"}
            printf '%b' "\\0$(printf %o "0x${digits#?}")"
            rest=${rest#???} ;;
        *)
            printf %s "${rest%"${rest#?}"}"
            rest=${rest#?} ;;
        esac
    done
}

# file_url_path <URL>: prints the path that a file: URL names
file_url_path() {
    case $1 in
    file:///*) path=${1#file://} ;;
    file://localhost/*) path=${1#file://localhost} ;;
    file://*) fail 2 "'$1' is not a local file URL; write file:///absolute/path, or pass a directory" ;;
    *) path=${1#file:} ;;
    esac
    # A Windows drive, as in file:///C:/dist
    case $path in /[A-Za-z]:/*) path=${path#/} ;; esac
    decode_percent "$path"
}

# is_in_path <directory>: compares physical paths, because a directory has many spellings
is_in_path() (
    physical=$(cd "$1" && pwd -P)
    set -f
    IFS=:
    for entry in $PATH; do
        case $entry in
        /*) [ "$(cd "$entry" 2> /dev/null && pwd -P)" != "$physical" ] || return 0 ;;
        esac
    done
    return 1
)

detect_target() {
    case $(uname -s)-$(uname -m) in
    Linux-x86_64) echo x86_64-unknown-linux-musl ;;
    Linux-aarch64 | Linux-arm64) echo aarch64-unknown-linux-musl ;;
    Darwin-arm64) echo aarch64-apple-darwin ;;
    Darwin-x86_64)
        # A shell under Rosetta reports x86_64 on Apple silicon.
        if [ "$(sysctl -n hw.optional.arm64 2> /dev/null)" = 1 ]; then echo aarch64-apple-darwin; else echo x86_64-apple-darwin; fi ;;
    MINGW*-x86_64 | MSYS*-x86_64 | CYGWIN*-x86_64) echo x86_64-pc-windows-gnu ;;
    *) fail 3 "no prebuilt binary is available for $(uname -sm); build rmq-lite from source" ;;
    esac
}

# fetch <name>: copies a file from $from to $work
fetch() {
    case $from in
    http://* | https://*)
        if has curl; then
            curl --fail --silent --show-error --location --connect-timeout 20 --speed-limit 1 --speed-time 60 \
                --output "$work/$1" "$from/$1"
        elif has wget; then
            wget -q -T 60 -O "$work/$1" "$from/$1"
        else
            fail 1 "downloading needs curl or wget"
        fi ;;
    *) cp -- "$from/$1" "$work/$1" ;;
    esac || fail 3 "cannot get '$from/$1'"
}

sha256() {
    if has sha256sum; then
        sha256sum
    elif has shasum; then
        shasum -a 256
    else
        fail 1 "verifying the archive needs sha256sum or shasum"
    fi
}

# copy <directory below the prefix> <file>...
copy() {
    directory=$prefix/$1
    shift
    mkdir -p "$directory"
    cp "$@" "$directory"
}

# One function, called on the last line, so that a partly downloaded script does nothing.
main() {
    from='' prefix='' target=''
    while [ $# -gt 0 ]; do
        option=${1%%=*}
        case $1 in
        --from=* | --prefix=* | --target=*) value=${1#*=} ;;
        --from | --prefix | --target)
            case ${2:-} in
            '' | -*) value='' ;;
            *) value=$2 && shift ;;
            esac ;;
        -h | --help) usage && exit ;;
        *) fail 2 "unknown argument '$1'; see --help" ;;
        esac
        shift
        [ -n "$value" ] || fail 2 "$option needs a value"
        case $option in
        --from) from=$(trim_slashes "$(expand_tilde "$value")") ;;
        --prefix) prefix=$(expand_tilde "$value") ;;
        --target) target=$value ;;
        esac
    done
    beside=$(dirname -- "$0")
    if [ -z "$from" ] && [ -f "$0" ] && [ -f "$beside/SHA256SUMS" ]; then
        # Another project's SHA256SUMS in a download directory must not hide this script's release.
        if [ -z "$release_url" ] || grep -qs '[ *]rmq-lite-' "$beside/SHA256SUMS"; then from=$beside; fi
    fi
    from=${from:-$release_url}
    [ -n "$from" ] || fail 2 "SHA256SUMS not found next to this script; pass a directory or URL with --from"
    case $from in file:/*) from=$(file_url_path "$from") ;; esac
    prefix=${prefix:-$HOME/.local}
    case $prefix in /* | ?:*) ;; *) prefix=$PWD/$prefix ;; esac
    prefix=$(trim_slashes "$prefix")
    prefix=${prefix%/}
    [ -n "$target" ] || target=$(detect_target)
    case $target in
    *-windows-*) archive=rmq-lite-$target.zip binary=rmq-lite.exe ;;
    *) archive=rmq-lite-$target.tar.gz binary=rmq-lite ;;
    esac
    [ ! -d "$prefix/bin/$binary" ] || fail 1 "'$prefix/bin/$binary' is a directory; remove it, or choose another --prefix"

    work=$(mktemp -d) pending=''
    trap 'rm -rf "$work" ${pending:+"$pending"}' EXIT
    trap 'exit 1' HUP INT TERM
    fetch SHA256SUMS
    expected=$(awk -v name="$archive" '{ sub(/\r$/, ""); sub(/^\*/, "", $2) } $2 == name { print tolower($1); exit }' \
        "$work/SHA256SUMS")
    [ -n "$expected" ] || fail 3 "'$from/SHA256SUMS' does not list $archive"
    fetch "$archive"
    actual=$(sha256 < "$work/$archive")
    [ "${actual%% *}" = "$expected" ] ||
        fail 1 "wrong checksum for '$from/$archive': expected $expected, got ${actual%% *}; nothing was installed"

    cd "$work"
    case $archive in
    *.zip) unzip -q "$archive" ;;
    *) tar -xzf "$archive" ;;
    esac || fail 1 "cannot unpack $archive"
    cd "rmq-lite-$target"
    copy share/doc/rmq-lite LICENSE NOTICE THIRD-PARTY-LICENSES.txt
    copy share/man/man1 man/*.1
    copy share/bash-completion/completions completions/rmq-lite.bash
    copy share/zsh/site-functions completions/_rmq-lite
    copy share/fish/vendor_completions.d completions/rmq-lite.fish
    # Renaming replaces the binary even while a server runs from it.
    mkdir -p "$prefix/bin"
    pending=$prefix/bin/.$binary.$$
    cp "$binary" "$pending"
    chmod 755 "$pending"
    mv -f "$pending" "$prefix/bin/$binary"
    cd /

    printf 'Installed %s\n' "$prefix/bin/$binary"
    is_in_path "$prefix/bin" || printf 'Add %s to PATH to run it as rmq-lite.\n' "$prefix/bin"
}

main "$@"
