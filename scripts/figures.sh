# shellcheck shell=bash
# Helpers of the scripts that measure. Sourced after lib.sh.

# What is measured is built as a package is, and never with the feature test-clock.
OPTIMISED=(--release --manifest-path "$ROOT/Cargo.toml" --workspace --bins)

# build_optimised: builds the program and the checks with the release profile and exports
# KEYSTEAD_BIN and KEYSTEAD_HARNESS, unless both name some that are built.
build_optimised() {
  [ -z "${KEYSTEAD_BIN:-}" ] || [ -z "${KEYSTEAD_HARNESS:-}" ] || return 0
  cargo build "${OPTIMISED[@]}"
  export KEYSTEAD_BIN="${KEYSTEAD_BIN:-$CARGO_TARGET_DIR/release/keystead}"
  export KEYSTEAD_HARNESS="${KEYSTEAD_HARNESS:-$CARGO_TARGET_DIR/release/keystead-harness}"
}

# record MEASUREMENT VALUE [BUILD]: puts what was measured of the program into docs/performance.md.
# With PRINTS_FIGURES, it also prints it.
record() {
  [ -z "${PRINTS_FIGURES:-}" ] || say "$1: $2"
  # Cargo names the folder of a program after its profile.
  "$ROOT/scripts/record-figure" --build "${3:-$(basename "$(dirname "$(binary)")")}" -- "$1" "$2"
}
