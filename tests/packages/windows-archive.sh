#!/bin/bash
# Packages a Windows binary beside $RMQ_LITE_BIN and installs it with install.ps1 and install.sh. Nothing runs that binary, so
# a bare executable header stands in for it.
set -euo pipefail
# shellcheck source=tests/packages/common.sh
. "$(dirname "$0")/common.sh"
target=x86_64-pc-windows-gnu
cd "$work"
mkdir -p site/empty
serve "$work/site"
python3 -c 'import sys; sys.stdout.buffer.write(b"MZ".ljust(60, b"\0") + b"\x40\0\0\0PE\0\0\x64\x86")' > header.exe
DIST_OUT=site/good DIST_PACKAGES='' DIST_URL=$url/redirect/good \
    "$root/packaging/dist.sh" "$("$root/packaging/host-target.sh")=$RMQ_LITE_BIN" "$target=header.exe" > /dev/null
tamper site/good "rmq-lite-$target.zip" site/tampered

# As in Git Bash; a piped script has only DIST_URL to find its release.
if have unzip; then
    expect 0 Installed sh -s -- --target $target --prefix git-bash < site/good/install.sh
    cmp header.exe git-bash/bin/rmq-lite.exe
fi

have pwsh || exit 0
pwsh=(env HOME="$work" POWERSHELL_TELEMETRY_OPTOUT=1 POWERSHELL_UPDATECHECK=Off pwsh -NoProfile -NonInteractive)
expect 0 Installed "${pwsh[@]}" -File site/good/install.ps1 -Destination 'my programs'
cmp header.exe 'my programs/rmq-lite.exe'
cmp "$root/LICENSE" 'my programs/LICENSE'
grep -q Register-ArgumentCompleter 'my programs/completions/rmq-lite.ps1'

mkdir -p 'app data/Programs/rmq-lite'
echo old > 'app data/Programs/rmq-lite/rmq-lite.exe'
expect 0 Installed env LOCALAPPDATA="$work/app data" "${pwsh[@]}" -Command "Invoke-RestMethod $url/good/install.ps1 | Invoke-Expression"
cmp header.exe 'app data/Programs/rmq-lite/rmq-lite.exe'

# Checksums in binary mode and in upper case.
mkdir binary-mode downloads
cp "site/good/rmq-lite-$target.zip" "$root/packaging/install.ps1" binary-mode
awk '{ print toupper($1) " *" $2 }' site/good/SHA256SUMS > binary-mode/SHA256SUMS
expect 0 Installed "${pwsh[@]}" -File binary-mode/install.ps1 -Destination from-binary-mode

# Another project's checksums do not hide the release.
cp site/good/install.{ps1,sh} downloads
echo '0123  other.zip' > downloads/SHA256SUMS
expect 0 Installed "${pwsh[@]}" -File downloads/install.ps1 -Destination from-release
expect 0 Installed sh downloads/install.sh --prefix from-release

mkdir -p occupied/rmq-lite.exe
expect 1 'choose another' "${pwsh[@]}" -Command "try { & site/good/install.ps1 -Destination occupied } catch { \"\$_\"; exit 1 }"

install=("${pwsh[@]}" -File "$root/packaging/install.ps1" -Destination refused)
expect 1 'Wrong checksum' "${install[@]}" -From site/tampered
expect 1 'Wrong checksum' "${install[@]}" -From "$url/tampered"
expect 1 'Cannot get' "${install[@]}" -From "$url/empty"
expect 1 'SHA256SUMS not found' "${install[@]}"
[ ! -e refused ] || fail "a refused installation left files"
echo "Windows archive and install.ps1: ok"
