# shellcheck shell=bash
# Helpers of the scripts. Sourced, never run; expects `set -euo pipefail` of its caller.

# A failure inside $(...) ends the script too.
shopt -s inherit_errexit

ROOT="$(cd "$(dirname "${BASH_SOURCE[0]}")/../.." && pwd)"
# Everything built or downloaded is kept outside the checkout, so that clones share it.
CACHE="$(realpath -ms "${KEYSTEAD_CACHE:-$HOME/.cache/keystead}")"
export CARGO_TARGET_DIR="${CARGO_TARGET_DIR:-$CACHE/target}"
# Incremental builds would double the size of the cache. They pay only for those who edit the code.
export CARGO_INCREMENTAL="${CARGO_INCREMENTAL:-0}"
export PATH="$CACHE/tools/bin:$HOME/.cargo/bin:$PATH"
# The tests run in other folders.
for name in KEYSTEAD_{CACHE,RELEASES,BIN,HARNESS} CARGO_TARGET_DIR ROCKSDB_LIB_DIR; do
  [ -z "${!name:-}" ] || export "$name=$(realpath -ms "${!name}")"
done
unset name
# As in .cargo/config.toml, which Cargo reads only if it is started in the checkout.
export AWS_LC_SYS_NO_JITTER_ENTROPY=1

# say TEXT...: one line about what happens next.
say() { printf '== %s\n' "$*" >&2; }

# fail TEXT...: says what went wrong and ends the script.
fail() {
  printf 'error: %s\n' "$*" >&2
  exit 1
}

# skipped REASON...: says that a check did not run. The closing table of scripts/test counts it.
skipped() { printf 'skipped: %s\n' "$*" >&2; }

. "$ROOT/scripts/lib/system.sh"
. "$ROOT/scripts/lib/toolchain.sh"
. "$ROOT/scripts/lib/sample.sh"
choose_toolchain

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
# A first try needs no seal in another KMS, and that takes a third of the time. The second crate gives the
# outside crates the features that they have in the tests, which then reuse them.
QUICKSTART=(--manifest-path "$ROOT/Cargo.toml" -p keystead -p keystead-shared-features --no-default-features)

# build_tested: builds the program and the checks, unless KEYSTEAD_BIN and KEYSTEAD_HARNESS name some
# that are built.
build_tested() {
  [ -z "${KEYSTEAD_BIN:-}" ] || [ -z "${KEYSTEAD_HARNESS:-}" ] || return 0
  [ -z "${KEYSTEAD_BIN:-}${KEYSTEAD_HARNESS:-}" ] ||
    say "building, because only one of KEYSTEAD_BIN and KEYSTEAD_HARNESS is set"
  # It is the examples that bring in the features that the tests have.
  cargo build "${TESTED[@]}" --bins --examples
}

# build_checked: builds the program and the checks for long runs: optimised, with assertions. Exports
# KEYSTEAD_BIN and KEYSTEAD_HARNESS: copies, which the next build does not replace under a run.
build_checked() {
  [ -z "${KEYSTEAD_BIN:-}" ] || [ -z "${KEYSTEAD_HARNESS:-}" ] || return 0
  local levels folder="$CARGO_TARGET_DIR/checked"
  mapfile -t levels < <(sed -n 's/^\(\(keystead.*\|openraft\).opt-level\) = 0$/--config=profile.dev.package.\1=1/p' \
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
  need "$PROGRAMS_OF_BUILD"
  need_toolchain
  say "building; that takes 10 to 20 minutes the first time"
  cargo build "${QUICKSTART[@]}"
}

# harness: the path of the program with the checks.
harness() { printf '%s\n' "${KEYSTEAD_HARNESS:-$CARGO_TARGET_DIR/debug/keystead-harness}"; }

# broken_copy DEFECT: a copy of the sources with a defect of tests/long/defects; prints its folder. Nothing in
# the sources themselves can break a promise.
broken_copy() {
  local copy="$CACHE/broken/$1"
  rm -rf "$copy"
  mkdir -p "$copy"
  (cd "$ROOT" && git ls-files -z --cached --others --exclude-standard |
    tar --create --null --files-from=- --ignore-failed-read 2>/dev/null) | tar --extract -C "$copy"
  GIT_CEILING_DIRECTORIES="$CACHE/broken" git -C "$copy" apply "$ROOT/tests/long/defects/$1.patch"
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

# locked FILE: runs the rest of the script alone, for as long as it lives.
locked() {
  { mkdir -p "$(dirname "$1")" && touch "$1"; } ||
    fail "cannot write to the cache $CACHE; KEYSTEAD_CACHE chooses another folder"
  exec 9>"$1"
  flock --nonblock 9 || { say "waiting for another run, which holds $1" && flock 9; }
}

# need_python: ends the script unless Python is new enough.
need_python() {
  python3 -c 'import sys; sys.exit(sys.version_info < (3, 11))' ||
    fail "the tests need Python 3.11 or newer; this is $(python3 --version)"
}

# installed FOLDER WHAT COMMAND...: prints FOLDER. Unless an earlier run has completed it, it first
# empties the folder and runs COMMAND with the folder as its last argument.
installed() {
  local folder="$1"
  (
    locked "$folder.lock"
    [ ! -e "$folder/complete" ] || exit 0
    say "installing $2 in $folder"
    rm -rf "$folder"
    "${@:3}" "$folder" >&2
    touch "$folder/complete"
  )
  printf '%s\n' "$folder"
}

# hash_of FILE...: a short name for what the files contain.
hash_of() { cat "$@" | sha256sum | cut -c1-16; }

# python_venv REQUIREMENTS: prints the folder of a virtual environment with exactly these.
python_venv() { installed "$CACHE/venv-$(hash_of "$1")" "${1#"$ROOT/"}" make_venv "$1"; }

make_venv() {
  need_python
  python3 -m venv "$2"
  "$2/bin/pip" install --quiet --disable-pip-version-check --no-deps -r "$1"
  "$2/bin/pip" check
}

# node_modules FOLDER: prints a copy of FOLDER in which its locked packages are installed.
node_modules() {
  installed "$CACHE/js-$(hash_of "$1"/package{,-lock}.json)" "${1#"$ROOT/"}/package.json" npm_install "$1"
}

npm_install() {
  install -D --mode=644 --target-directory="$2" "$1"/{package.json,package-lock.json,.npmrc}
  (cd "$2" && npm ci --silent --ignore-scripts)
}

# conda_environment FILE: prints the folder of the programs from conda-forge that FILE lists.
conda_environment() {
  installed "$CACHE/conda-$(hash_of "$1")" "${1#"$ROOT/"}" \
    micromamba create --quiet --yes --override-channels --channel conda-forge --file "$1" --prefix
}

# maven_dependencies POM: prints a folder with the libraries that POM lists.
maven_dependencies() { installed "$CACHE/clients-$(hash_of "$1")" "${1#"$ROOT/"}" copy_dependencies "$1"; }

copy_dependencies() {
  mvn --batch-mode --quiet --file "$1" -DoutputDirectory="$2" \
    org.apache.maven.plugins:maven-dependency-plugin:3.8.1:copy-dependencies
}

# use_helm: puts the pinned Helm on the path. It builds that first, if there is Go.
use_helm() {
  local version=v3.22.1 folder
  folder="$CACHE/tools/helm-$version"
  if [ ! -x "$folder/helm" ] && command -v go >/dev/null; then
    say "building Helm $version (a few minutes, once)"
    GOBIN="$folder" CGO_ENABLED=0 go install -gcflags='all=-N -l -dwarf=false' "helm.sh/helm/v3/cmd/helm@$version"
  fi
  PATH="$folder:$PATH"
}

# The tests of conformance and cluster that no other part runs: see tests/support/plugins/needs.py.
BASIC_TESTS=(-m 'not (root or release or sdk or ansible or slow)')

# run_suite [--as-root] FOLDER ARGUMENT...: runs pytest in tests/conformance or tests/cluster.
run_suite() {
  local prefix=() venv
  [ "$1" != --as-root ] || { prefix=(test_as_root) && shift; }
  venv="$(python_venv "$ROOT/tests/requirements.txt")"
  build_tested
  (
    cd "$ROOT/tests/$1"
    KEYSTEAD_BIN="$(binary)" KEYSTEAD_HARNESS="$(harness)" \
      KEYSTEAD_CUT_MUTATIONS="${KEYSTEAD_CUT_MUTATIONS:-100}" "${prefix[@]}" "$venv/bin/python" -m pytest \
      ${KEYSTEAD_REPORTS:+"--junitxml=$KEYSTEAD_REPORTS/$1.xml"} "${@:2}"
  )
}

# build_sdk_clients: installs and builds the clients of the tests marked `sdk`, and exports where they are.
build_sdk_clients() {
  need "${PROGRAMS_OF[sdks]}"
  KEYSTEAD_JS="$(node_modules "$ROOT/tests/clients/sdks/js")"
  # Its own target folder: what it is built with is none of the product's business.
  local rust="$CARGO_TARGET_DIR/conformance-rust"
  CARGO_TARGET_DIR="$rust" cargo build --locked --manifest-path "$ROOT/tests/clients/sdks/rust/Cargo.toml"
  export KEYSTEAD_JS KEYSTEAD_RUST_STORY="$rust/debug/conformance-rust-sdk" \
    KEYSTEAD_OBJECT_STORE="$rust/debug/object-store"
}

# has_commit COMMIT: whether this clone has it. A shallow clone or an archive does not.
has_commit() { git -C "$ROOT" cat-file -e "$1^{commit}" 2>/dev/null; }
