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

# random_seed: a seed for a long run that is to be unlike the others.
random_seed() { od -An -N4 -tu4 /dev/urandom | tr -d ' '; }
