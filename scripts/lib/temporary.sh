# shellcheck shell=bash
# Measures what tests keep in the temporary directory, which is memory on many systems. Sourced by scripts/test.

# measure_folder FOLDER: prints the bytes that it takes every second, and once more when the input ends.
measure_folder() {
  local has_ended=
  until [ -n "$has_ended" ]; do
    # A status above 128 means that the time is over.
    read -r -t 1 || [ $? -gt 128 ] || has_ended=1
    # Files vanish while du counts.
    du --summarize --block-size=1 "$1" 2>/dev/null | cut -f1 || true
  done
}

# in_temporary_folder SIZES COMMAND...: runs a command with a temporary directory of its own, whose sizes go into
# the file SIZES. The directory stays only if the command fails and has left files.
in_temporary_folder() {
  local folder status=0
  folder="$(mktemp -d -t ks.XXX)"
  # The path of a Unix socket has at most 107 bytes, and pytest would choose a longer one than this.
  {
    {
      TMPDIR="$folder" PYTEST_ADDOPTS="${PYTEST_ADDOPTS:-} --basetemp='$folder/pytest'" "${@:2}" >&3 3>&-
      # With a second command, this shell stays and keeps the pipe open.
      exit
    } | measure_folder "$folder" >"$1"
  } 3>&1 || status=$?
  if [ "$status" -eq 0 ]; then
    rm -rf "$folder"
  elif ! rmdir "$folder" 2>/dev/null; then
    say "the files of the failed tests are in $folder"
  fi
  return "$status"
}
