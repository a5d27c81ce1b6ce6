# shellcheck shell=bash
# Measures what tests keep in the temporary directory, which is memory on many systems. Sourced by scripts/test.

# Files vanish while du counts, so its status means nothing.
megabytes_of() { du --summarize --block-size=1MB "$1" 2>/dev/null | cut -f1 || true; }

# measure_folder FOLDER: prints its megabytes every few seconds, until the script ends.
measure_folder() { while sleep 3 && kill -0 $$; do megabytes_of "$1"; done; }

# use_temporary_folder: gives the rest of the script a temporary directory of its own, and measures it.
use_temporary_folder() {
  # The name is short, because the path of a Unix socket has at most 107 bytes.
  TMPDIR="$(mktemp -d -t ks.XXX)"
  export TMPDIR
  # Some tests start a node as another account.
  chmod 711 "$TMPDIR"
  touch "$TMPDIR/sizes"
  measure_folder "$TMPDIR" >>"$TMPDIR/sizes" 2>/dev/null &
  MEASURING=$!
  trap leave_temporary_folder EXIT
}

# peak_megabytes: prints the most that the temporary directory has held.
peak_megabytes() { { cat "$TMPDIR/sizes" && megabytes_of "$TMPDIR"; } | sort -n | tail -n 1; }

# leave_temporary_folder: removes the directory, unless the script has failed.
leave_temporary_folder() {
  local status=$?
  kill "$MEASURING" 2>/dev/null || true
  say "the temporary directory held at most $(peak_megabytes) MB"
  rm "$TMPDIR/sizes"
  if [ "$status" -eq 0 ]; then
    rm -rf "$TMPDIR"
  elif ! rmdir "$TMPDIR" 2>/dev/null; then
    say "the files of the failed tests are in $TMPDIR"
  fi
}
