# shellcheck shell=bash
# Helpers of the scripts. Sourced, never run; expects `set -euo pipefail` of its caller.

# A failure inside $(...) ends the script too.
shopt -s inherit_errexit

ROOT="$(cd "$(dirname "${BASH_SOURCE[0]}")/../.." && pwd)"
# RocksDB and all that is downloaded are kept outside the checkout, so that clones share them.
CACHE="$(realpath -ms "${KEYSTEAD_CACHE:-$HOME/.cache/keystead}")"
export CARGO_TARGET_DIR="${CARGO_TARGET_DIR:-$ROOT/target}"
export PATH="$CACHE/tools/bin:$HOME/.cargo/bin:$PATH"
# The tests run in other folders.
for name in KEYSTEAD_{CACHE,RELEASES,BIN,HARNESS,KMIP_CASES,PKCS11_MODULE} CARGO_TARGET_DIR ROCKSDB_LIB_DIR; do
  [ -z "${!name:-}" ] || export "$name=$(realpath -ms "${!name}")"
done
unset name
# crates/base/rocksdb-library links statically in any case. librocksdb-sys would look for the file before it is compiled.
[ -n "${ROCKSDB_LIB_DIR:-}" ] || unset ROCKSDB_LIB_DIR ROCKSDB_STATIC
# As in .cargo/config.toml, which Cargo reads only if it is started in the checkout.
export AWS_LC_SYS_NO_JITTER_ENTROPY=1

# say TEXT...: one line about what happens next.
say() { printf '== %s\n' "$*" >&2; }

# fail TEXT...: says what went wrong and ends the script.
fail() {
  printf 'error: %s\n' "$*" >&2
  exit 1
}

# skipped REASON...: says that a check did not run. A strict run fails unless the reason is allowed.
skipped() {
  printf 'skipped: %s\n' "$*" >&2
  [ -z "${KEYSTEAD_STRICT_TESTS:-}" ] || grep -qxF "$*" "$ROOT/tests/allowed-skips.txt" ||
    fail "tests/allowed-skips.txt does not allow this skip"
}

# skip REASON...: ends a script that cannot run on this machine.
skip() {
  skipped "$@"
  exit 3
}

. "$ROOT/scripts/lib/system.sh"
. "$ROOT/scripts/lib/toolchain.sh"
. "$ROOT/scripts/lib/sample.sh"
. "$ROOT/scripts/lib/selection.sh"
choose_toolchain

# forget_our_crates PROFILE_FOLDER...: makes Cargo compile Keystead's crates again. Cargo compares only the times of
# files, and would take the crates of another copy of the sources for those of this one.
forget_our_crates() {
  local folder
  for folder in "$@"; do rm -rf "$folder"/build/keystead*/*/fingerprint; done
}

# forget_other_checkouts FOLDER: forgets what a checkout other than FOLDER has compiled into the target directory.
forget_other_checkouts() {
  local marker="$CARGO_TARGET_DIR/checkout"
  if [ -e "$marker" ] && [ "$(<"$marker")" != "$1" ]; then
    forget_our_crates "$CARGO_TARGET_DIR"/{,*-linux-gnu/}*
  fi
  mkdir -p "$CARGO_TARGET_DIR"
  printf '%s\n' "$1" >"$marker"
}

# cargo_in FOLDER ARGUMENT...: Cargo reads .cargo/config.toml only if it is started in the checkout.
cargo_in() {
  # The linker would report a wrong folder only after the whole build.
  [[ -z "${ROCKSDB_LIB_DIR:-}" || -e "$ROCKSDB_LIB_DIR/librocksdb.a" || -e "$ROCKSDB_LIB_DIR/librocksdb.so" ]] ||
    fail "ROCKSDB_LIB_DIR is '$ROCKSDB_LIB_DIR', which has neither librocksdb.a nor librocksdb.so"
  [ "$CARGO_TARGET_DIR" = "$1/target" ] || forget_other_checkouts "$1"
  env --chdir="$1" cargo "${@:2}"
}

# Cargo's options for the build that is tested. .ci/run names a file with further settings.
TEST_BUILD_OPTIONS=(${TEST_BUILD_CONFIG:+"--config=$TEST_BUILD_CONFIG"})

# build_tested: builds the program, the PKCS#11 module and the checks, and exports KEYSTEAD_BIN and KEYSTEAD_HARNESS, unless both
# name some that are built.
build_tested() {
  [ -z "${KEYSTEAD_BIN:-}" ] || [ -z "${KEYSTEAD_HARNESS:-}" ] || return 0
  [ -z "${KEYSTEAD_BIN:-}${KEYSTEAD_HARNESS:-}" ] ||
    say "building, because only one of KEYSTEAD_BIN and KEYSTEAD_HARNESS is set"
  cargo_in "$ROOT" build --lib --bins --examples "${TEST_BUILD_OPTIONS[@]}"
  KEYSTEAD_BIN="$(binary)" KEYSTEAD_HARNESS="$(harness)"
  export KEYSTEAD_BIN KEYSTEAD_HARNESS
}

# build_checked: like build_tested, for long runs: optimised, with assertions.
build_checked() {
  [ -z "${KEYSTEAD_BIN:-}" ] || [ -z "${KEYSTEAD_HARNESS:-}" ] || return 0
  cargo_in "$ROOT" build --profile checked --lib --bins --examples
  export KEYSTEAD_BIN="${KEYSTEAD_BIN:-$CARGO_TARGET_DIR/checked/keystead}"
  export KEYSTEAD_HARNESS="${KEYSTEAD_HARNESS:-$CARGO_TARGET_DIR/checked/keystead-harness}"
}

# binary: the path of the program that is tested.
binary() { printf '%s\n' "${KEYSTEAD_BIN:-$CARGO_TARGET_DIR/debug/keystead}"; }

# build_for_use: installs what a build needs and builds the program, with a word of warning the
# first time; nothing of this when KEYSTEAD_BIN names one that is built.
build_for_use() {
  [ -z "${KEYSTEAD_BIN:-}" ] || return 0
  need "$PROGRAMS_OF_BUILD"
  need_toolchain
  say "building; that takes 5 to 15 minutes the first time"
  # The default features only add AWS's SDK, which a first try does not need.
  cargo_in "$ROOT" build --bin keystead --no-default-features
  # The README of 0.5.0 put this folder on the path.
  if [ "$CARGO_TARGET_DIR" = "$ROOT/target" ]; then
    mkdir -p "$CACHE/target/debug"
    ln -sfn "$(binary)" "$CACHE/target/debug/keystead"
  fi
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
# folder. ARGUMENTs go to Cargo in place of `--bins --examples`.
build_broken() {
  local defect="$1" copy target="$CACHE/broken/target"
  shift
  [ $# -gt 0 ] || set -- --bins --examples
  copy="$(broken_copy "$defect")"
  forget_our_crates "$target"/*
  CARGO_TARGET_DIR="$target" cargo_in "$copy" build "$@" >&2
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
python_venv() { installed "$CACHE/venv-$PINNED_PYTHON-$(hash_of "$1")" "${1#"$ROOT/"}" make_pinned_venv "$1"; }

make_pinned_venv() {
  local python
  python="$(pinned_python)"
  make_venv "$python" "$@"
}

# system_python_venv REQUIREMENTS: like python_venv, with the older Python of the distribution.
system_python_venv() {
  /usr/bin/python3 -c 'import ensurepip' 2>/dev/null || install_packages python3-venv >&2
  installed "$CACHE/venv-system-$(hash_of "$1")" "${1#"$ROOT/"}" make_venv /usr/bin/python3 "$1"
}

# make_venv PYTHON REQUIREMENTS FOLDER
make_venv() {
  "$1" -m venv "$3"
  "$3/bin/pip" install --quiet --disable-pip-version-check --no-deps -r "$2"
  "$3/bin/pip" check
}

# node_modules FOLDER: prints a copy of FOLDER in which its locked packages are installed.
node_modules() {
  installed "$CACHE/js-$(hash_of "$1"/package{,-lock}.json)" "${1#"$ROOT/"}/package.json" npm_install "$1"
}

npm_install() {
  need npm:npm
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
  need "$JAVA"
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

# python_source NAME VERSION SHA256: prints the folder with the unpacked source distribution of a package.
python_source() { installed "$CACHE/source-$1-$2" "the source of $1" fetch_python_source "$@"; }

fetch_python_source() {
  local archive="$4/${1//-/_}-$2.tar.gz"
  run_python pip download --quiet --disable-pip-version-check --no-deps --no-binary "$1" --dest "$4" "$1==$2"
  printf '%s  %s\n' "$3" "$archive" | sha256sum --check --quiet
  tar -xzf "$archive" -C "$4" --strip-components=1
}

# ignore_client_settings: keeps the user's profiles, tokens and proxy from the clients of the tests' nodes.
ignore_client_settings() {
  local name exceptions="${no_proxy:-${NO_PROXY:-}}"
  for name in "${!AWS_@}" "${!VAULT_@}" "${!BAO_@}" KEYSTEAD_{PROFILE,CA_BUNDLE_ONLY,DECRYPT_REPEATED_NAMES}; do
    # These are for the build of AWS-LC.
    [[ "$name" == AWS_LC_* ]] || unset "$name"
  done
  export AWS_CONFIG_FILE=/dev/null AWS_SHARED_CREDENTIALS_FILE=/dev/null AWS_EC2_METADATA_DISABLED=true
  # Downloads still need the proxy.
  if [[ -n "${http_proxy-}${https_proxy-}${all_proxy-}${HTTP_PROXY-}${HTTPS_PROXY-}${ALL_PROXY-}" && "$exceptions" != '*' ]]; then
    export {no_proxy,NO_PROXY}="${exceptions:+$exceptions,}localhost,127.0.0.1,::1"
  fi
}

# run_python MODULE ARGUMENT...: runs a module of tests/ or bench/ in the Python environment of the tests.
run_python() {
  local venv
  venv="$(python_venv "$ROOT/tests/requirements.txt")"
  ignore_client_settings
  PATH="$venv/bin:$PATH" PYTHONPATH="$ROOT/tests:$ROOT/bench:$ROOT/scripts" python -P -m "$@"
}

# run_pytest ARGUMENT...: builds the program, and runs pytest in tests/. A caller whose clients conflict with the
# usual environment names its own file in REQUIREMENTS.
run_pytest() {
  local venv
  venv="$(python_venv "${REQUIREMENTS:-$ROOT/tests/requirements.txt}")"
  build_tested
  use_sample
  ignore_client_settings
  # Without cached bytecode, every worker would rewrite the assertions of all tests again.
  env --chdir="$ROOT/tests" --unset=PYTHONDONTWRITEBYTECODE \
    "$venv/bin/python" "$ROOT/scripts/lib/reaper.py" "$venv/bin/python" -m pytest "$@"
}

# The tests that need no cluster, and their neighbours in the same folders. Long checks repeat them with other builds.
# shellcheck disable=SC2034
CONFORMANCE=(
  api access identity cli server key_stores clients/sdks protocols/{grpc,xks}
  audit seals/test_credential_seal.py upgrades/test_{data_folders,frozen_archives_and_transit,frozen_trails_and_files}.py
  upgrades/test_frozen_stored_keys_and_operators.py
)

# has_commit COMMIT: whether this clone has it. A shallow clone or an archive does not.
has_commit() { git -C "$ROOT" cat-file -e "$1^{commit}" 2>/dev/null; }
