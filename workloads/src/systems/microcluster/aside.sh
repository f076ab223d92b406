# shellcheck shell=bash
# Runs the script on its standard input, with functions that start daemons of its own. A check has this text as `$aside`.
# That is for daemons with other settings than the cluster's, and for what would damage a member. Run it in a network of its
# own, so that they never meet the cluster under test. A daemon's name is also that of its state folder.
set -eEu

PORT=7443
WAIT_S=20
POLL_S=0.2
REPEAT_S=2
declare -A process_of
declare -a callers
# A check may give its daemons other addresses.
declare -A address_of=([a]="192.0.2.1:$PORT" [b]="192.0.2.2:$PORT")

# The first command that fails ends the script.
run_script() {
  folder=$(mktemp -d)
  cd "$folder"
  cat >script
  exec 3>&1 >>output 2>&1
  trap 'kill -KILL "${process_of[@]}" || true; wait; rm -rf "$folder"' EXIT
  trap fail ERR
  ip link set lo up
  ip address add 192.0.2.1/24 dev lo
  # shellcheck source=/dev/null
  . "$folder/script"
}

# Prints the script's line that has failed, and the last line of the output.
fail() {
  local frame=1
  while ((frame < ${#BASH_SOURCE[@]})) && [[ ${BASH_SOURCE[frame]} != "$folder/script" ]]; do
    ((frame += 1))
  done
  echo "$(sed -n "${BASH_LINENO[frame - 1]}p" "$folder/script"): $(tail -n 1 "$folder/output")" >&3
  exit 1
}

# on NAME ARGUMENT...: runs microd with that daemon's folders.
on() {
  microd --state-dir="$1" --timeout="${WAIT_S}s" "${@:2}"
}

# launch NAME FLAG...: starts a daemon, and does not wait for it.
launch() {
  microd --state-dir="$1" --hooks-dir="$1.hooks" --upgrades-dir=upgrades --heartbeat=1s "${@:2}" daemon >>"$1.log" 2>&1 3>&- &
  process_of[$1]=$!
}

start() {
  launch "$@"
  eventually on "$1" ask GET /core/1.0/ready ''
}

has_ended() {
  ! kill -0 "${process_of[$1]}" || { echo "the daemon $1 still runs"; return 1; }
}

# Returns the daemon's exit code.
await_end() {
  local process=${process_of[$1]}
  eventually has_ended "$1"
  unset "process_of[$1]"
  tail -n 1 "$1.log"
  wait "$process"
}

# stop NAME [SIGNAL]. Two errors come by chance, and harm nothing: the library closes a listener twice, and a member
# does not wait for a heartbeat that is under way.
stop() {
  local harmless='close .*: use of closed network connection'
  if [[ -e $1/database/info.yaml ]]; then
    harmless+='|context canceled'
  fi
  kill -s "${2:-TERM}" "${process_of[$1]}"
  await_end "$1" || tail -n 1 "$1.log" | grep -qE "($harmless)\$"
}

bootstrap() {
  on "$1" bootstrap "$1" "${address_of[$1]}"
}

# The daemon a issues the token.
join() {
  on "$1" join "$1" "${address_of[$1]}" "$(on a token "$1")" && eventually lacks PENDING on a list
}

form_pair() {
  start a
  start b
  bootstrap a
  join b
}

# server NAME SETTINGS [PREFIX]: prints an entry for --servers. Its endpoints are "late", and "early" with the alias "first".
server() {
  local endpoints='{"Path": "late"}, {"Path": "early", "AllowedBeforeInit": true, "Aliases": [{"Path": "first"}]}'
  printf '"%s": {%s, "Resources": [{"PathPrefix": "%s", "Endpoints": [%s]}]}' "$1" "$2" "${3:-$1}" "$endpoints"
}

# repeat NAME METHOD TARGET BODY: repeats the request in the background for a while. `await_callers` judges the answers.
repeat() {
  # In a function such as `on`, a failure would run the trap, whose output would hide the error.
  microd --state-dir="$1" --timeout="${WAIT_S}s" --repeat-for="${REPEAT_S}s" ask "${@:2}" >/dev/null 3>&- &
  callers+=("$!")
}

await_callers() {
  for caller in "${callers[@]}"; do
    wait "$caller"
  done
}

fail_hook() {
  mkdir -p "$1.hooks"
  touch "$1.hooks/$2.fail"
}

# A daemon resets itself by starting anew within its process. This waits until it has started so many times in all.
await_start() {
  eventually shows "^$2\$" grep -c 'hook on-start' "$1.log"
  eventually on "$1" ask GET /core/1.0/ready ''
}

eventually() {
  local until=$((SECONDS + WAIT_S))
  until "$@"; do
    ((SECONDS < until)) || fail
    sleep $POLL_S
  done
}

# The library's errors give the exit code 1, and a panic gives 2.
is_refused() {
  local code=0
  "$@" || code=$?
  ((code == 1)) || { echo "$* ended with $code"; return 1; }
}

refuses() {
  is_refused "$@" || fail
}

# shows PATTERN COMMAND...: the command succeeds, and its output has the pattern.
shows() {
  local printed
  printed=$("${@:2}") || return
  grep -qE -- "$1" <<<"$printed" || { echo "${*:2} does not show $1"; return 1; }
}

lacks() {
  local printed
  printed=$("${@:2}") || return
  ! grep -qE -- "$1" <<<"$printed" || { echo "${*:2} shows $1"; return 1; }
}

run_script
