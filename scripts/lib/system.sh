# shellcheck shell=bash
# What the scripts need of the system: packages, root and networks. Sourced by common.sh.

# Lists of PROGRAM:PACKAGE, with the names of Debian and Ubuntu.
# shellcheck disable=SC2034
PROGRAMS_OF_BUILD="g++:g++ libclang:libclang-dev"
# shellcheck disable=SC2034
PROGRAMS_OF_FIPS="cmake:cmake go:golang-go perl:perl"
# shellcheck disable=SC2034
PROGRAMS_OF_TESTS="git:git python3:python3 venv:python3-venv openssl:openssl pgrep:procps
  softhsm2-util:softhsm2 pkcs11-tool:opensc tinyproxy:tinyproxy-bin faketime:faketime"
ENGINE="dockerd:docker.io docker:docker-cli docker-compose:docker-compose debootstrap:debootstrap
  gpg-agent:gnupg ip:iproute2 curl:curl jq:jq"
HEADLESS_SHELL="chromium-headless-shell:chromium-headless-shell"
JAVA="javac:default-jdk-headless mvn:maven"
# What the tests in a folder need besides, unless they are marked `core`.
# shellcheck disable=SC2034
declare -A PROGRAMS_OF=(
  [cli]="ssh-keygen:openssh-client"
  [clients]="node:nodejs npm:npm /usr/bin/aws:awscli ip:iproute2 curl:curl jq:jq"
  [cluster]="ip:iproute2 gnutls-cli:gnutls-bin"
  [console]="$HEADLESS_SHELL npm:npm"
  [deploy/helm]="dpkg-deb:dpkg strip:binutils"
  [deploy/packages]="$ENGINE dpkg-deb:dpkg rpmbuild:rpm readelf:binutils gcc:gcc"
  [deploy/rendering]="curl:curl jq:jq"
  [deploy/testcontainers]="$ENGINE $JAVA npm:npm"
  [manual]="ip:iproute2 curl:curl jq:jq"
  [monitoring]="prometheus:prometheus promtool:promtool"
  [protocols/grpc]="node:nodejs npm:npm $JAVA"
  [protocols/pkcs11]="pkcs11-engine:libengine-pkcs11-openssl ssh-agent:openssh-client sbsign:sbsigntool
    osslsigncode:osslsigncode jarsigner:default-jdk-headless certtool:gnutls-bin cmsutil:libnss3-tools nginx:nginx
    strace:strace readelf:binutils gcc:gcc"
  [protocols/tang]="clevis-luks-bind:clevis-luks cryptsetup:cryptsetup-bin cracklib-check:cracklib-runtime
    /usr/libexec/tangd:tang socat:socat curl:curl jq:jq"
  [protocols/transit]="$JAVA"
  [server]="strace:strace"
  [sign_in]="$HEADLESS_SHELL node:nodejs npm:npm nginx:nginx"
)
# Not every distribution has these. Another package brings the program, or its test is skipped.
OPTIONAL_PACKAGES=" awscli docker-cli promtool "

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

# test_as_root COMMAND...: as_root, with the variables of the tests, which sudo would drop.
test_as_root() {
  local name kept=(HOME="$HOME" PATH="$PATH:/usr/sbin" PYTHONDONTWRITEBYTECODE=1)
  for name in "${!KEYSTEAD_@}" "${!PYTEST_@}" CARGO_TARGET_DIR; do kept+=("$name=${!name}"); done
  as_root env "${kept[@]}" "$@"
}

# can_be_root: whether this user is root, or sudo makes it so.
can_be_root() { [ "$(id -u)" = 0 ] || { command -v sudo >/dev/null && sudo true; }; }

# need_root: ends a script as skipped unless it can be root.
need_root() {
  can_be_root || skip "it needs root, and this user cannot use sudo"
}

# can_isolate: whether this machine lets root make networks.
can_isolate() { can_be_root && as_root unshare --net --mount --pid --fork true 2>/dev/null; }

# need_networks: ends a script as skipped unless root can make networks.
need_networks() {
  need_root
  can_isolate || skip "this machine does not let root make networks (unshare --net)"
}

# in_own_network COMMAND...: runs a command as root with networks and processes of its own, which
# end with it.
in_own_network() {
  # The shell stays, for a first process of its own would be deaf to an interrupt.
  # shellcheck disable=SC2016
  test_as_root unshare --net --mount --pid --fork --kill-child --mount-proc sh -c \
    'ip link set lo up && mkdir -p /run/netns && mount -t tmpfs tmpfs /run/netns && "$@"; exit $?' \
    sh "$@"
}

# libclang-cpp, which other packages bring along, is another library.
have_libclang() {
  [ -n "${LIBCLANG_PATH:-}" ] || compgen -G '/usr/lib/llvm-*/lib/libclang[.-][!c]*' >/dev/null ||
    PATH="$PATH:/sbin" ldconfig -p 2>/dev/null | grep '[[:space:]]libclang[.-][^c]' >/dev/null
}

# have PROGRAM: whether it is installed.
have() {
  case "$1" in
    libclang) have_libclang ;;
    pkcs11-engine) compgen -G '/usr/lib/*/engines-3/pkcs11.so' >/dev/null ;;
    venv) python3 -c 'import ensurepip, venv' 2>/dev/null ;;
    *) PATH="$PATH:/usr/sbin" command -v "$1" >/dev/null ;;
  esac
}

# need LIST...: installs the packages of those programs that are missing.
need() {
  local pair pairs missing=()
  read -rd '' -a pairs <<<"$*" || true
  for pair in "${pairs[@]}"; do
    have "${pair%:*}" || [[ " ${missing[*]} " == *" ${pair#*:} "* ]] || missing+=("${pair#*:}")
  done
  [ ${#missing[@]} -eq 0 ] || install_packages "${missing[@]}" >&2
}

# update_package_index: tests that run side by side take turns, because apt-get fails if another one is updating.
update_package_index() { as_root flock /var/lib/apt/lists apt-get update -qq; }

# install_packages NAME...: names Debian packages, then installs them. On a terminal, apt-get asks first.
install_packages() {
  local name available=() quietly=(-y -qq)
  command -v apt-get >/dev/null ||
    fail "these Debian packages are missing: $*. Install their equivalents, then start again."
  say "these packages are missing, and apt-get installs them as root: $*"
  can_be_root || fail "this user cannot use sudo. Run this as root, then start again: apt-get install $*"
  [ ! -t 0 ] || quietly=(-q)
  # The index may be stale or, on a fresh machine, absent.
  as_root apt-get update -qq
  for name in "$@"; do
    [[ "$OPTIONAL_PACKAGES" == *" $name "* && -z "$(apt-cache show "$name" 2>/dev/null)" ]] ||
      available+=("$name")
  done
  [ ${#available[@]} -gt 0 ] || return 0
  as_root env DEBIAN_FRONTEND=noninteractive apt-get install "${quietly[@]}" --no-install-recommends \
    "${available[@]}" || fail "apt-get did not install ${available[*]}"
  # Debian starts these on all addresses. The tests start their own.
  for name in nginx prometheus; do
    if [[ " $* " == *" $name "* && -d /run/systemd/system ]]; then
      as_root systemctl disable --now "$name"
    fi
  done
}
