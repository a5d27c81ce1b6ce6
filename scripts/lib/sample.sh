# shellcheck shell=bash
# Which sample of the tests runs. The commit decides, unless KEYSTEAD_SEED is set. Sourced by common.sh.

# commit: the hash of this checkout's commit. `git archive` writes it into crates/keystead/commit.
commit() {
  if [ -e "$ROOT/.git" ] && git -C "$ROOT" rev-parse --verify --quiet HEAD 2>/dev/null; then return; fi
  cat "$ROOT/crates/keystead/commit"
}

# number_of TEXT: a number from 1 to 2^28, the same one for the same text.
number_of() { echo $((16#$(sha256sum <<<"$1" | cut -c1-7) + 1)); }

# use_sample: exports KEYSTEAD_SEED, from which shares and random tests follow.
use_sample() {
  KEYSTEAD_SEED="${KEYSTEAD_SEED:-$(number_of "$(commit)")}"
  [[ "$KEYSTEAD_SEED" =~ ^[1-9][0-9]{0,9}$ ]] ||
    fail "KEYSTEAD_SEED must be a number from 1 to 9999999999, not '$KEYSTEAD_SEED'"
  export KEYSTEAD_SEED
}

# one_of N: a number from 1 to N. Those of different Ns are independent, so all combinations occur.
one_of() {
  use_sample
  echo $(($(number_of "$KEYSTEAD_SEED/$1") % $1 + 1))
}

# share N: one of N shares of the tests, as pytest's option --share takes it.
share() { printf '%d/%d\n' "$(one_of "$1")" "$1"; }

# share_of_files N FOLDER [FILE...]: the FILEs, and one of N shares of the other files of tests in FOLDER.
share_of_files() {
  local files=("$2"/test_*.py) at chosen=("${@:3}")
  for ((at = $(one_of "$1") - 1; at < ${#files[@]}; at += $1)); do chosen+=("${files[at]##*/}"); done
  printf '%s\n' "${chosen[@]}" | sort -u
}

# random_seed: a seed for a long run that is to be unlike the others.
random_seed() { od -An -N4 -tu4 /dev/urandom | tr -d ' '; }
