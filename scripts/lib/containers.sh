# shellcheck shell=bash
# Helpers of the scripts that run containers. Sourced after common.sh.

# The Debian packages of the images that are tested.
IMAGE_DEBS="$CACHE/image-debs"

# fetch_image_debs: downloads them for the tests, which have no network.
fetch_image_debs() {
  compgen -G "$IMAGE_DEBS/*.deb" >/dev/null || update_package_index
  PYTHONPATH="$ROOT/scripts" python3 -c \
    'import pathlib, sys, packager.base as base; base.packages(pathlib.Path(sys.argv[1]))' "$IMAGE_DEBS"
}

# clean_root: prints the path of an archive of a small Debian with systemd, rpm, Python, GnuTLS and a software TPM.
clean_root() {
  local include=systemd,dbus,sudo,rpm,python3-venv,gnutls-bin,swtpm,tpm2-tools,libtss2-tcti-swtpm0 file
  file="$CACHE/root-$(sha256sum <<<"$include" | cut -c1-12).tar"
  (
    locked "$file.lock"
    [ ! -e "$file" ] || exit 0
    say "making a clean Debian with debootstrap, once"
    as_root rm -rf "$file.d"
    # Its mounts end with it, also if it fails.
    as_root unshare --mount debootstrap --variant=minbase --include="$include" bookworm "$file.d" \
      >"$file.log" 2>&1 || fail "debootstrap failed: $file.log"
    as_root tar --create --exclude='*.deb' -C "$file.d" . >"$file.new"
    as_root rm -rf "$file.d"
    mv "$file.new" "$file"
  )
  printf '%s\n' "$file"
}

# with_engine PACKAGES COMMAND...: runs a command beside a Docker engine that has no network but its own.
# The status is 3 if the engine cannot run containers here.
with_engine() {
  local clean
  need "$ENGINE"
  clean="$(clean_root)"
  in_own_network env KEYSTEAD_CACHE="$CACHE" KEYSTEAD_PACKAGES="$1" KEYSTEAD_IMAGE_DEBS="$IMAGE_DEBS" \
    "$ROOT/tests/deploy/packages/engine" "$clean" "${@:2}"
}
