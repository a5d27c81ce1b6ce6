# shellcheck shell=bash
# Finds the Rust that rust-toolchain.toml pins, also without a network, and the Python of .python-version.
# Sourced by common.sh.

PINNED_RUST="$(sed -n 's/^channel = "\(.*\)"$/\1/p' "$ROOT/rust-toolchain.toml")"
# Tink, one of the tested clients, has no build for Python 3.15.
PINNED_PYTHON="$(<"$ROOT/.python-version")"

# choose_toolchain: exports RUSTUP_TOOLCHAIN if an installed toolchain has the pinned version. rustup
# alone would download that version again if its name here is `stable`.
choose_toolchain() {
  [ -z "${RUSTUP_TOOLCHAIN:-}" ] && command -v rustup >/dev/null || return 0
  local name
  for name in $(cd / && rustup toolchain list 2>/dev/null | cut -d' ' -f1); do
    if [[ "$(rustup run "$name" rustc --version 2>/dev/null)" == "rustc $PINNED_RUST "* ]]; then
      export RUSTUP_TOOLCHAIN="$name"
      return
    fi
  done
}

# need_toolchain: installs the pinned Rust if it is missing. If that fails, it chooses the default one.
need_toolchain() {
  type -P cargo >/dev/null || fail "Rust is missing. Install it from https://rustup.rs first."
  [ -z "${RUSTUP_TOOLCHAIN:-}" ] && command -v rustup >/dev/null || return 0
  say "Rust $PINNED_RUST is missing, and rustup installs it"
  rustup toolchain install "$PINNED_RUST" --no-self-update --profile minimal --component clippy,rustfmt >&2 &&
    return
  RUSTUP_TOOLCHAIN="$(cd / && rustup default 2>/dev/null | cut -d' ' -f1)" ||
    fail "rustup could not install Rust $PINNED_RUST, and has no default toolchain"
  export RUSTUP_TOOLCHAIN
  say "rustup could not install it; going on with $(rustc --version), whose lints may differ"
}

# need_python: ends the script unless python3 is at least the pinned version.
need_python() {
  python3 -c "import sys; sys.exit(sys.version_info < (${PINNED_PYTHON/./, }))" ||
    fail "python3 must be Python $PINNED_PYTHON or newer; it is $(python3 --version)"
}

# pinned_python: prints the path of the pinned Python, or else that of a newer python3. A version manager reads
# .python-version only inside the checkout.
pinned_python() {
  local print_path='import sys; print(sys.executable)'
  env --chdir="$ROOT" "python$PINNED_PYTHON" -c "$print_path" 2>/dev/null && return
  need_python
  python3 -c "$print_path"
}
