#!/bin/bash
# tests/packages/archive.sh DIST: checks the checksums and this machine's archive, and installs it with install.sh.
set -euo pipefail
dist=$(cd "$1" && pwd)
# shellcheck source=tests/packages/common.sh
. "$(dirname "$0")/common.sh"
target=$("$root/packaging/host-target.sh")
archive=rmq-lite-$target.tar.gz
cd "$work"

(cd "$dist" && shasum -a 256 --check --quiet SHA256SUMS)
for file in "$dist"/*; do
    [ ! -f "$file" ] || [ "${file##*/}" = SHA256SUMS ] || grep -qF "  ${file##*/}" "$dist/SHA256SUMS" || fail "no checksum for $file"
done

# With no arguments: from the script's directory to ~/.local.
prefix="$work/my home/.local"
expect 0 "Add $prefix/bin to PATH" env HOME="$work/my home" sh "$dist/install.sh"
expect 0 'to topic "orders"' env PATH="$prefix/bin:$PATH" rmq-lite run -- rmq-lite send orders hello
cmp "$root/LICENSE" "$prefix/share/doc/rmq-lite/LICENSE"
cmp "$root/NOTICE" "$prefix/share/doc/rmq-lite/NOTICE"
grep -q '^\.TH' "$prefix/share/man/man1/rmq-lite-start.1"
licenses=$prefix/share/doc/rmq-lite/THIRD-PARTY-LICENSES.txt
for text in 'tokio v' 'windows-sys v' 'libmimalloc-sys v' 'fxhash v' LICENSE-BoringSSL 'Jason Miller' 'Rich Felker' \
    'mingw-w64 project' 'The Rust Project Developers' '(part of the Rust standard library'; do
    grep -qF "$text" "$licenses" || fail "THIRD-PARTY-LICENSES.txt lacks '$text'"
done
! grep -q '^proptest v' "$licenses" || fail "THIRD-PARTY-LICENSES.txt lists a crate that only tests use"
# shellcheck disable=SC2016
expect 0 _clap_complete bash -c '. "$0" && complete -p rmq-lite' "$prefix/share/bash-completion/completions/rmq-lite.bash"
if have fish; then
    # shellcheck disable=SC2016
    expect 0 doctor env PATH="$prefix/bin:$PATH" HOME="$work" fish -c 'source $argv[1]; complete -C "rmq-lite doc"' \
        "$prefix/share/fish/vendor_completions.d/rmq-lite.fish"
fi
if have zsh; then
    # The first call of the autoloaded file must offer words already; _describe stands in for the line editor.
    # shellcheck disable=SC2016
    expect 0 doctor env PATH="$prefix/bin:$PATH" zsh -fc 'fpath=($0 $fpath); autoload -U compinit; compinit -uD
        _describe() { print -l ${(P)3} }; words=(rmq-lite doc) CURRENT=2; $_comps[rmq-lite]; true' "$prefix/share/zsh/site-functions"
fi

# An upgrade while the old binary runs, to a relative prefix.
expect 0 Installed "$prefix/bin/rmq-lite" run -- sh "$dist/install.sh" --prefix 'my home/.local'
[ "$(ls -A "$prefix/bin")" = rmq-lite ]

mkdir -p site/empty site/unlisted
ln -s "$dist" site/good
tamper "$dist" "$archive" site/tampered
cp "$dist/$archive" site/unlisted
: > site/unlisted/SHA256SUMS
serve "$work/site"
expect 0 Installed sh -s -- --from "$url/redirect/good/" --prefix piped < "$dist/install.sh"
cmp piped/bin/rmq-lite "$prefix/bin/rmq-lite"

# File URLs, with and without escapes.
ln -s "$dist" 'site/100% é'
expect 0 Installed sh "$root/packaging/install.sh" --from "file://${work// /%20}/site/100%25%20%C3%a9/" --prefix from-file-url
expect 0 Installed sh "$root/packaging/install.sh" --from "file://localhost$work/site/100% é" --prefix from-file-url
cmp from-file-url/bin/rmq-lite "$prefix/bin/rmq-lite"

# Checksums in binary mode and in upper case, beside a script that has no release.
mkdir binary-mode
cp "$dist/$archive" "$root/packaging/install.sh" binary-mode
(cd binary-mode && shasum -a 256 -b "$archive" > SHA256SUMS)
expect 0 Installed sh binary-mode/install.sh --prefix from-binary-mode
awk -v name="$archive" '$2 == name { print toupper($1) "  " $2 }' "$dist/SHA256SUMS" > binary-mode/SHA256SUMS
expect 0 Installed sh binary-mode/install.sh --prefix from-upper-case
: > binary-mode/SHA256SUMS
expect 3 'does not list' sh binary-mode/install.sh --prefix refused

expect 0 "Installed $work/equals/bin/rmq-lite" env HOME="$work" \
    sh "$root/packaging/install.sh" --from="$dist" --prefix='~/equals//' --target="$target"
for spelling in "$prefix/" './my home/.local'; do
    expect 0 Installed env PATH="$prefix/bin/:$PATH" sh "$dist/install.sh" --prefix "$spelling"
    ! grep -q 'to PATH' "$work/output" || fail "'$spelling/bin' is in PATH already"
done

mkdir -p occupied/bin/rmq-lite
expect 1 'is a directory' sh "$dist/install.sh" --prefix occupied
[ -z "$(find occupied -type f)" ] || fail "a refused installation left files"
expect 2 '--prefix needs a value' sh "$dist/install.sh" --prefix --from
expect 2 '--prefix needs a value' sh "$dist/install.sh" --prefix=

install=(sh "$root/packaging/install.sh" --prefix refused)
expect 1 'wrong checksum' "${install[@]}" --from site/tampered
expect 1 'wrong checksum' "${install[@]}" --from "$url/tampered"
expect 1 'wrong checksum' "${install[@]}" --from "file:$work/site/tampered"
expect 2 'not a local file URL' "${install[@]}" --from file://site/good
expect 3 'does not list' "${install[@]}" --from "$url/unlisted"
expect 3 'cannot get' "${install[@]}" --from "$url/empty"
expect 3 'does not list' "${install[@]}" --from "$dist" --target riscv64gc-unknown-linux-musl
expect 2 'pass a directory or URL' "${install[@]}"
expect 2 'needs a value' "${install[@]}" --from
expect 2 'unknown argument' "${install[@]}" --force
[ ! -e refused ] || fail "a refused installation left files"

# dist.sh rejects bad input, and never empties a directory that it did not write.
binary=$target=$prefix/bin/rmq-lite
expect 1 'unknown target' env DIST_OUT=refused "$root/packaging/dist.sh" sparc
expect 1 'does not exist' env DIST_OUT=refused "$root/packaging/dist.sh" "$target=missing"
expect 1 'neither empty nor' env DIST_OUT=piped "$root/packaging/dist.sh" "$binary"
[ -x piped/bin/rmq-lite ]
mkdir -p stage/bin/x86_64-pc-windows-gnu
cp piped/bin/rmq-lite stage/bin/x86_64-pc-windows-gnu/rmq-lite.exe
expect 1 "is for $target" python3 "$root/packaging/archive.py" stage .
echo "archive and install.sh: ok"
