#!/bin/bash
# packaging/with-rustc-flag.sh RUSTC_FLAG CARGO_COMMAND...
# Runs the command with that flag, the user's RUSTFLAGS, and the flags in .cargo/config.toml, which Cargo would ignore if one of
# its variables were set.
set -euo pipefail
if [ -n "${CARGO_ENCODED_RUSTFLAGS:-}" ]; then
    IFS=$'\x1f' read -r -a flags <<< "$CARGO_ENCODED_RUSTFLAGS"
else
    read -r -a flags <<< "${RUSTFLAGS:-}"
fi
unset CARGO_ENCODED_RUSTFLAGS RUSTFLAGS
flags+=("$1")
list=
for flag in "${flags[@]}"; do
    flag=${flag//\\/\\\\}
    list+="\"${flag//\"/\\\"}\", "
done
exec "${@:2}" --config "target.'cfg(all())'.rustflags = [$list]"
