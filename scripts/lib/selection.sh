# shellcheck shell=bash
# Finds the tests that a user names. Sourced by common.sh.

# test_path NAME [FOLDER...]: prints a folder, a file or FILE::TEST as pytest takes it. NAME starts in tests/ or in the
# current folder, or is the name of exactly one file in the FOLDERs of tests/.
test_path() {
  local file="${1%%::*}" path namesakes
  if [ -e "$ROOT/tests/$file" ]; then path="$ROOT/tests/$file"; else path="$file"; fi
  if [[ ! -e "$path" && "$file" == *.py ]]; then
    mapfile -t namesakes < <(env --chdir="$ROOT/tests" find "${@:2}" -name "${file##*/}" | sort)
    if [[ ${#namesakes[@]} -eq 1 && "$file" != */* ]]; then
      path="$ROOT/tests/${namesakes[0]}"
    elif [ ${#namesakes[@]} -gt 0 ]; then
      fail "there is no '$file' in tests/; files of that name: ${namesakes[*]#./}"
    fi
  fi
  path="$(realpath --quiet --canonicalize-existing --relative-base="$ROOT/tests" "$path")" || path=/
  [[ -n "$file" && "$path" != /* ]] || fail "there is no '$file' in tests/; $(advice_for "$file")"
  printf '%s\n' "$path${1#"$file"}"
}

# choose_tests PATHS ARGUMENT...: sets CHOSEN to the paths among the arguments, followed by the options for pytest.
# Without any path, it takes the list PATHS.
choose_tests() {
  local word previous="" usual options=()
  read -ra usual <<<"$1"
  CHOSEN=()
  for word in "${@:2}"; do
    # A word after an option is its value, unless it names a file and the option takes none.
    if [[ "$word" == -* || "$previous" =~ ^(-k|--deselect|--ignore|--ignore-glob)$ ]] ||
      [[ "$previous" == -* && "${word%%::*}" != *.py ]]; then
      options+=("$word")
    else
      CHOSEN+=("$(test_path "$word" "${usual[@]}")")
    fi
    previous="$word"
  done
  [ ${#CHOSEN[@]} -gt 0 ] || CHOSEN=("${usual[@]}")
  CHOSEN+=("${options[@]}")
}

# advice_for WORD: prints what replaces a word that scripts/test took until version 0.5.0.
advice_for() {
  local now
  case "$1" in
    quick) now="test api access identity -m core" ;;
    unit) now="test rust" ;;
    simulation) now="test rust sim::" ;;
    format | dependencies | deny | site) now="lint $1" ;;
    lint | lint-features | lint-tools) now="lint clippy" ;;
    workflow) now="lint workflows" ;;
    conformance) now="test api access identity cli server key_stores" ;;
    conformance-cluster) now="test tests --cluster" ;;
    root | slow) now="test tests -m $1" ;;
    releases) now="test tests -m release" ;;
    grpc | kmip | kubernetes | tang | transit) now="test protocols/$1" ;;
    helm | packages | testcontainers) now="test deploy/$1" ;;
    sdks) now="test clients/sdks" ;;
    ansible) now="test clients/sdks/test_ansible.py" ;;
    encryption-sdk) now="test clients/sdks/test_encryption_sdk_suite.py" ;;
    archive) now="test recovery/test_site_loss.py recovery/test_minio.py" ;;
    audit-under-kill) now="test audit/test_under_kill.py" ;;
    audit-verifiers) now="test audit" ;;
    canaries | chaos) now="test cluster/test_$1.py" ;;
    revocation) now="test cluster/test_revocation_races.py" ;;
    mutations | syscalls) now="test server/test_$1.py" ;;
    retries) now="test api/test_lost_replies.py" ;;
    wycheproof) now="test api/test_wycheproof.py" ;;
    --strict) echo "set KEYSTEAD_STRICT_TESTS=1 instead" && return ;;
    *) echo "see scripts/test --help" && return ;;
  esac
  echo "run this instead: scripts/$now"
}
