#!/bin/bash
# Writes a wheel to OUT for each executable in STAGE: the Python library, with the executable as a script.
#   packaging/wheel.sh STAGE OUT
set -euo pipefail
packages=wheels needs=python3
# shellcheck source=packaging/common.sh
. "$(dirname "$0")/common.sh"

tools=$root/target/wheel
[ -x "$tools/bin/pip" ] || python3 -m venv "$tools"
"$tools/bin/python" -m pip install -q --disable-pip-version-check 'hatchling>=1.33,<2' 'macholib>=1.16.4,<2' 'pyelftools>=0.33,<1'

# Built from a copy, which keeps the checkout clean and takes Cargo.toml's version.
mkdir "$work/project"
cd "$work/project"
cp -R "$root"/clients/python/{README.md,rmq_lite} "$stage"/licenses/{LICENSE,NOTICE,THIRD-PARTY-LICENSES.txt} .
cp "$root/packaging/wheel_hook.py" .
{
    awk -v version="$version" '/^version = / {
        print "version = \"" version "\""
        print "license-files = [\"LICENSE\", \"NOTICE\", \"THIRD-PARTY-LICENSES.txt\"]"
        next
    } 1' "$root/clients/python/pyproject.toml"
    printf '\n[tool.hatch.build.targets.wheel.hooks.custom]\npath = "wheel_hook.py"\n'
} > pyproject.toml

for directory in "$stage"/bin/*; do
    name=rmq-lite
    [[ ${directory##*/} != *-windows-* ]] || name=rmq-lite.exe
    # The wheel keeps the file's mode, which a downloaded CI artifact has lost.
    copy=$work/${directory##*/}
    mkdir "$copy"
    install -m 755 "$directory/$name" "$copy/"
    WHEEL_BINARY=$copy/$name "$tools/bin/python" -m hatchling build --target wheel --directory "$out"
done
