# shellcheck shell=bash
# Helpers of the scripts. Sourced, never run; expects `set -euo pipefail` of its caller.

# A failure inside $(...) ends the script too.
shopt -s inherit_errexit

ROOT="$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd)"
# Everything built or downloaded is kept outside the checkout, so that clones share it.
CACHE="${KEYSTEAD_CACHE:-$HOME/.cache/keystead}"
export CARGO_TARGET_DIR="${CARGO_TARGET_DIR:-$CACHE/target}"
export PATH="$CACHE/tools/bin:$HOME/.cargo/bin:$PATH"
# As in .cargo/config.toml, which Cargo reads only if it is started in the checkout.
export AWS_LC_SYS_NO_JITTER_ENTROPY=1

# say TEXT...: one line about what happens next.
say() { printf '== %s\n' "$*" >&2; }

# fail TEXT...: says what went wrong and ends the script.
fail() {
  printf 'error: %s\n' "$*" >&2
  exit 1
}

# as_root COMMAND...: runs a command as root, through sudo when not root already.
as_root() {
  if [ "$(id -u)" = 0 ]; then
    "$@"
  elif command -v sudo >/dev/null; then
    sudo "$@"
  else
    fail "'$*' needs root, and there is no sudo. Run it as root, then start again."
  fi
}

# install_packages NAME...: installs Debian packages.
install_packages() {
  command -v apt-get >/dev/null ||
    fail "these are missing and only apt-get is known here: $*. Install them, then start again."
  say "installing $* with apt-get"
  # The index may be stale or, on a fresh machine, absent.
  as_root apt-get update -qq
  as_root env DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends "$@"
}

# need PROGRAM:PACKAGE...: installs the Debian packages of those programs that are missing.
need() {
  local pair missing=()
  for pair in "$@"; do
    PATH="$PATH:/usr/sbin" command -v "${pair%:*}" >/dev/null || missing+=("${pair#*:}")
  done
  [ ${#missing[@]} -eq 0 ] || install_packages "${missing[@]}" >&2
}

# libclang-cpp, which other packages bring along, is another library.
have_libclang() {
  [ -n "${LIBCLANG_PATH:-}" ] || compgen -G '/usr/lib/llvm-*/lib/libclang[.-][!c]*' >/dev/null ||
    ldconfig -p 2>/dev/null | grep -q '[[:space:]]libclang[.-][^c]'
}

# has_package NAME: whether apt-get could install it; fetches the index where there is none.
has_package() {
  command -v apt-cache >/dev/null || return 1
  compgen -G '/var/lib/apt/lists/*_Packages*' >/dev/null || as_root apt-get update -qq >&2
  [ -n "$(apt-cache show "$1" 2>/dev/null)" ]
}

# build_packages: the missing ones of what a build needs besides Rust, one per line.
build_packages() {
  command -v g++ >/dev/null || echo g++
  have_libclang || echo libclang-dev
}

# test_packages: the missing ones of what the tests need besides, one per line.
test_packages() {
  command -v python3 >/dev/null || echo python3
  python3 -c 'import ensurepip, venv' 2>/dev/null || echo python3-venv
  command -v node >/dev/null || echo nodejs
  command -v npm >/dev/null || echo npm
  command -v strace >/dev/null || echo strace
  command -v openssl >/dev/null || echo openssl
  command -v curl >/dev/null || echo curl
  command -v jq >/dev/null || echo jq
  command -v ip >/dev/null || echo iproute2
  command -v pgrep >/dev/null || echo procps
  command -v softhsm2-util >/dev/null || echo softhsm2
  command -v pkcs11-tool >/dev/null || echo opensc
  # The distribution's own `aws`; not every one has it, and its test is skipped then.
  if [ ! -x /usr/bin/aws ] && has_package awscli; then echo awscli; fi
}

# install_all: whatever of the two lists above is missing.
install_all() {
  local missing
  mapfile -t missing < <(build_packages && test_packages)
  [ ${#missing[@]} -eq 0 ] || install_packages "${missing[@]}"
}

# cargo ARGUMENT...: Cargo, which links the RocksDB that is compiled once for this machine. Not with
# `exec`, which would call Cargo itself.
cargo() {
  local exports
  case "${1:-}" in
    build | clippy | test)
      exports="$("$ROOT/scripts/rocksdb")"
      eval "$exports"
      forget_other_checkouts
      ;;
  esac
  command cargo "$@"
}

# forget_other_checkouts: Cargo takes the crates of two checkouts for the same ones, and only compares
# the times of their files: it would link what another checkout compiled later.
forget_other_checkouts() {
  local folder="${CARGO_BUILD_BUILD_DIR:-$CARGO_TARGET_DIR}" last
  last="$folder/checkout"
  [ "$(cat "$last" 2>/dev/null)" != "$ROOT" ] || return 0
  rm -rf "$folder"/{,*-linux-gnu/}*/.fingerprint/keystead*
  mkdir -p "$folder"
  printf '%s\n' "$ROOT" >"$last"
}

# The program with a clock that tests can move, the checks, and the tests of the crates have the same
# features, so that everything is compiled once.
TESTED=(--manifest-path "$ROOT/Cargo.toml" --workspace --features test-clock)

# build_tested: builds the program and the checks, unless KEYSTEAD_BIN and KEYSTEAD_HARNESS name some
# that are built.
build_tested() {
  [ -z "${KEYSTEAD_BIN:-}" ] || [ -z "${KEYSTEAD_HARNESS:-}" ] || return 0
  # It is the examples that bring in the features that the tests have.
  cargo build "${TESTED[@]}" --bins --examples
}

# build_checked: builds the program and the checks for long runs: optimised, with assertions. Exports
# KEYSTEAD_BIN and KEYSTEAD_HARNESS: copies, which the next build does not replace under a run.
build_checked() {
  [ -z "${KEYSTEAD_BIN:-}" ] || [ -z "${KEYSTEAD_HARNESS:-}" ] || return 0
  local levels folder="$CARGO_TARGET_DIR/checked"
  mapfile -t levels < <(sed -n 's/^\(keystead.*opt-level\) = 0$/--config=profile.dev.package.\1=1/p' \
    "$ROOT/Cargo.toml")
  CARGO_INCREMENTAL=0 cargo build "${TESTED[@]}" --bins --examples "${levels[@]}"
  install -D --target-directory="$folder" "$CARGO_TARGET_DIR"/debug/keystead{,-harness}
  export KEYSTEAD_BIN="${KEYSTEAD_BIN:-$folder/keystead}"
  export KEYSTEAD_HARNESS="${KEYSTEAD_HARNESS:-$folder/keystead-harness}"
}

# binary: the path of the program that is tested.
binary() { printf '%s\n' "${KEYSTEAD_BIN:-$CARGO_TARGET_DIR/debug/keystead}"; }

# build_for_use: installs what a build needs and builds the program, with a word of warning the
# first time; nothing of this when KEYSTEAD_BIN names one that is built.
build_for_use() {
  [ -z "${KEYSTEAD_BIN:-}" ] || return 0
  command -v cargo >/dev/null || fail "Rust is missing. Install it from https://rustup.rs first."
  local missing
  mapfile -t missing < <(build_packages)
  if [ ${#missing[@]} -gt 0 ]; then
    install_packages "${missing[@]}"
  else
    say "a C++ compiler and libclang are there"
  fi
  say "building; that takes some ten minutes the first time"
  # A first try needs no seal in another KMS, and that takes a third of the time.
  cargo build --manifest-path "$ROOT/Cargo.toml" -p keystead --no-default-features
}

# harness: the path of the program with the checks.
harness() { printf '%s\n' "${KEYSTEAD_HARNESS:-$CARGO_TARGET_DIR/debug/keystead-harness}"; }

# broken_copy DEFECT: a copy of the sources with a defect of tests/defects; prints its folder. Nothing in
# the sources themselves can break a promise.
broken_copy() {
  local copy="$CACHE/broken/$1"
  rm -rf "$copy"
  mkdir -p "$copy"
  (cd "$ROOT" && git ls-files -z --cached --others --exclude-standard |
    tar --create --null --files-from=- --ignore-failed-read 2>/dev/null) | tar --extract -C "$copy"
  GIT_CEILING_DIRECTORIES="$CACHE/broken" git -C "$copy" apply "$ROOT/tests/defects/$1.patch"
  printf '%s\n' "$copy"
}

# build_broken DEFECT [ARGUMENT...]: builds a program and checks that break a promise, and prints their
# folder. ARGUMENTs go to Cargo in place of the features that tests have.
build_broken() {
  local defect="$1" copy target="$CACHE/broken/target"
  shift
  [ $# -gt 0 ] || set -- --workspace --features test-clock --bins --examples
  copy="$(broken_copy "$defect")"
  # Cargo would take the crates of another copy for these.
  rm -rf "$target"/*/.fingerprint/keystead*
  CARGO_TARGET_DIR="$target" cargo build --manifest-path "$copy/Cargo.toml" "$@" >&2
  mkdir -p "$copy/built"
  find "$target" -maxdepth 2 -name 'keystead*' -type f -perm -u+x -newer "$copy/Cargo.toml" \
    -exec cp {} "$copy/built/" \;
  printf '%s\n' "$copy/built"
}

# can_isolate: whether this machine lets root make networks.
can_isolate() { as_root unshare --net --mount --pid --fork true 2>/dev/null; }

# in_own_network COMMAND...: runs a command as root with networks and processes of its own, which
# end with it.
in_own_network() {
  # The shell stays, for a first process of its own would be deaf to an interrupt.
  as_root unshare --net --mount --pid --fork --kill-child --mount-proc sh -c \
    'ip link set lo up && mkdir -p /run/netns && mount -t tmpfs tmpfs /run/netns && "$@"; exit $?' \
    sh "$@"
}

# locked FILE: runs the rest of the script alone, for as long as it lives.
locked() {
  mkdir -p "$(dirname "$1")"
  exec 9>"$1"
  flock 9
}

# python_venv REQUIREMENTS: prints the folder of a virtual environment with exactly these.
python_venv() {
  local hash folder
  hash="$(sha256sum "$1" | cut -c1-16)"
  folder="$CACHE/venv-$hash"
  (
    locked "$folder.lock"
    if [ ! -e "$folder/complete" ]; then
      say "making the Python environment $folder"
      python3 -c 'import sys; sys.exit(sys.version_info < (3, 11))' ||
        fail "the tests need Python 3.11 or newer; this is $(python3 --version)"
      rm -rf "$folder"
      python3 -m venv "$folder"
      "$folder/bin/pip" install --quiet --disable-pip-version-check --no-deps -r "$1" >&2
      "$folder/bin/pip" check >&2
      touch "$folder/complete"
    fi
  )
  printf '%s\n' "$folder"
}

# node_modules FOLDER: prints a copy of FOLDER in which its locked packages are installed.
node_modules() {
  local hash folder
  hash="$(cat "$1/package.json" "$1/package-lock.json" | sha256sum | cut -c1-16)"
  folder="$CACHE/js-$hash"
  (
    locked "$folder.lock"
    if [ ! -e "$folder/complete" ]; then
      say "installing the JavaScript packages in $folder"
      rm -rf "$folder"
      mkdir -p "$folder"
      cp "$1/package.json" "$1/package-lock.json" "$1/.npmrc" "$folder/"
      (cd "$folder" && npm ci --silent --ignore-scripts >&2)
      touch "$folder/complete"
    fi
  )
  printf '%s\n' "$folder"
}

# random_seed: a seed for a run that is to be unlike the others.
random_seed() { od -An -N4 -tu4 /dev/urandom | tr -d ' '; }

# share_of_today N: one of N shares of the large tables of tests, the next one each day.
share_of_today() { printf '%d/%d\n' $(($(date +%s) / 86400 % $1 + 1)) "$1"; }
