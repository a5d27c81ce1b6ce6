# shellcheck shell=bash
# Helpers of the scripts that measure. Sourced after common.sh.

# build_optimised: builds the program and the checks with the release profile and exports
# KEYSTEAD_BIN and KEYSTEAD_HARNESS, unless both name some that are built.
build_optimised() {
  [ -z "${KEYSTEAD_BIN:-}" ] || [ -z "${KEYSTEAD_HARNESS:-}" ] || return 0
  cargo_in "$ROOT" build --release --bins
  export KEYSTEAD_BIN="${KEYSTEAD_BIN:-$CARGO_TARGET_DIR/release/keystead}"
  export KEYSTEAD_HARNESS="${KEYSTEAD_HARNESS:-$CARGO_TARGET_DIR/release/keystead-harness}"
}

# show MEASUREMENT VALUE: prints a figure.
show() { say "$1: $2"; }

# record MEASUREMENT VALUE: prints a figure, and puts it into docs/reference/performance.md if that page is of this
# very program.
record() {
  show "$1" "$2"
  "$ROOT/bench/record-figure" --program "$(binary)" -- "$1" "$2"
}
