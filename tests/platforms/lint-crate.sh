#!/bin/bash
# Cargo's RUSTC_WORKSPACE_WRAPPER for lint.sh; the arguments are the compiler's command line.
# A second cargo command for one crate would check its dependencies again, with other features.
[[ ${CARGO_MANIFEST_DIR:-} != */crates/system ]] || exec clippy-driver "$@" -D warnings
exec "$@" -D warnings
