# shellcheck shell=bash
# Sourced by the scripts of this folder, from the top of the project: becoming root, and finding Rust.

# Succeeds if sudo makes this user root. On a terminal it may ask for a password.
ask_sudo() {
  command -v sudo >/dev/null || return 1
  sudo -n true 2>/dev/null && return
  [[ -t 0 || -t 2 ]] && sudo -p "[sudo] $1 needs root; password for %p: " true
}
# shellcheck disable=SC2034 # used by the scripts
sudo_remedy='run it as root, or on a terminal as a user with sudo, or allow sudo without a password'

# The command prefix for builds. Under sudo, the user who called it builds, so that their folders stay theirs.
as_builder=()

# Puts rustup's cargo first on PATH if PATH has none that is new enough. sudo resets PATH and HOME, so under sudo
# the cargo of the user who called it comes first.
find_cargo() {
  local home='' target=${CARGO_TARGET_DIR:-target}
  [[ $EUID -ne 0 || ${SUDO_USER:-root} == root ]] || home=$(getent passwd "$SUDO_USER" | cut -d: -f6) || true
  if [[ -n $home ]]; then
    local cargo_home=${CARGO_HOME:-$home/.cargo} as_user
    [[ ! -x $cargo_home/bin/cargo ]] || PATH=$cargo_home/bin:$PATH
    [[ ! -d $home/.rustup ]] || export RUSTUP_HOME=${RUSTUP_HOME:-$home/.rustup}
    as_user=(setpriv --reuid "$SUDO_USER" --regid "$(id -g "$SUDO_USER")" --init-groups env "HOME=$home")
    [[ -e $target ]] || target=$(dirname "$target")
    if "${as_user[@]}" test -w "$target" && has_new_cargo "${as_user[@]}"; then
      # shellcheck disable=SC2034 # used by the scripts
      as_builder=("${as_user[@]}")
      export CARGO_HOME=$cargo_home
      return
    fi
  fi
  local bin=${CARGO_HOME:-${HOME:-}/.cargo}/bin
  has_new_cargo || [[ ! -x $bin/cargo ]] || PATH=$bin:$PATH
}

# Runs cargo, which names each crate and on a terminal draws a bar. One crate can take minutes, so a pipe also
# gets a line every 30 s.
cargo_with_progress() {
  if [[ -t 2 ]]; then
    "${as_builder[@]}" cargo "$@"
    return
  fi
  local began=$SECONDS line
  "${as_builder[@]}" cargo "$@" 2>&1 | while :; do
    if IFS= read -r -t 30 line; then
      printf '%s\n' "$line"
    elif (($? > 128)); then
      printf '%s    still building after %d s\n' "$line" $((SECONDS - began))
    else
      break
    fi
  done >&2
  return "${PIPESTATUS[0]}"
}

# The build that is shipped and measured.
build_release() {
  echo 'building the harness with all optimisations; that takes much longer than the build of the demo' >&2
  cargo_with_progress build --release --locked -p harness
}

# The build of the tests, as far as the program needs it. Cargo gives the dependencies the features that they have in
# the tests only if it also builds a test or an example, so this names the smallest example.
build_quickly() {
  echo 'building the harness; the first build takes about seven minutes on 2 cores' >&2
  cargo_with_progress build --workspace --all-features --locked --bin harness --example probe
}

needed_rust() { sed -n 's/^rust-version = "\(.*\)"$/\1/p' Cargo.toml; }

# has_new_cargo [PREFIX...]: whether the cargo that PREFIX would run can build the project.
has_new_cargo() {
  local version
  version=$("$@" cargo --version 2>/dev/null | cut -d' ' -f2) && [[ -n $version ]] &&
    printf '%s\n' "$(needed_rust)" "$version" | sort --check=quiet --version-sort
}

# require_cargo SCRIPT: finds cargo, or exits with a remedy. The user chooses how to install Rust.
require_cargo() {
  find_cargo
  ! has_new_cargo "${as_builder[@]}" || return 0
  local found remedy='rustup update stable && rustup default stable'
  found=$(cargo --version 2>/dev/null) || found='no working cargo'
  command -v rustup >/dev/null ||
    remedy="install rustup (apt-get install rustup on Debian 13 and Ubuntu 24.04, otherwise see https://rustup.rs); then, without sudo: $remedy"
  echo "$1: the build needs Rust $(needed_rust) or later, and there is $found (remedy: $remedy)" >&2
  exit 255
}
