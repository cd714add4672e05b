# Steps, checks and cleanup for deploy/demo, which sets `work` to a temporary directory.
#
# A step can fail in a subshell, so its name and its failure are kept in files.

server=      # the process that keeps the demo alive: muster-dev, or the daemon with the recorded state
processes=   # everything to stop on exit
steps_job=
has_failed=
last_failure=  # the step and its cause
has_reported_end=

if [ -t 1 ]; then bold=$'\e[1m' plain=$'\e[0m'; else bold='' plain=''; fi
heading() { printf '\n%s[%4ds] %s%s\n' "$bold" "$SECONDS" "$*" "$plain"; }
step() { echo "$*" >"$work/step"; heading "$*"; }
show() { printf '  $ %s\n' "$*"; }
indent() { sed 's/^/    /'; }
fail() { echo "$*" >"$work/failure"; exit 1; }

# Prints the output of a command that only illustrates a step. The command's failure does not fail the step.
illustrate() { { "$@" 2>&1 || true; } | indent; }
lines_matching() {  # lines_matching REGEX COMMAND...
  local pattern=$1; shift
  "$@" | grep -E "$pattern"
}
# Unlike grep -q, this reads all input, so the writer gets no SIGPIPE.
contains() { grep >/dev/null "$@"; }

is_server_running() { kill -0 "$server" 2>/dev/null; }
await() {  # await SECONDS ERROR COMMAND...: retries COMMAND until it succeeds
  local seconds=$1 deadline=$((SECONDS + $1)) error=$2; shift 2
  until "$@" >"$work/awaited" 2>&1; do
    is_server_running || fail "$error: muster has stopped"
    [ "$SECONDS" -lt "$deadline" ] || { tail -n 20 "$work/awaited" | indent >&2; fail "$error (waited $seconds s)"; }
    sleep 0.1
  done
}

fetch_local() { curl -sSf -m 5 --noproxy '*' "$@"; }
has_status_page() { fetch_local "$1" | contains -i '<title>'; }
print_page_hint() {  # print_page_hint URL
  local port=${1//[^0-9:]/}
  port=${port##*:}
  echo "    Status page: $bold$1$plain"
  echo "    From another machine, first run: ssh -L $port:127.0.0.1:$port $HOSTNAME"
}

start_process() {  # start_process LOG COMMAND...: the process also ends if the demo is killed
  local log=$1; shift
  setpriv --pdeathsig TERM "$@" >"$log" 2>&1 &
  processes="$processes $!"
}

note_unexpected_failure() {  # note_unexpected_failure STATUS COMMAND
  [ "$1" -eq 0 ] || [ -e "$work/failure" ] || echo "unexpected exit status $1 at: $2" >"$work/failure"
}
report_failure() {
  [ -e "$work/failure" ] || echo "the step was killed" >"$work/failure"
  echo 2>/dev/null  # if the step failed because the output is closed, this ends the demo with that cause
  local cause step
  cause=$(cat "$work/failure") step=$(cat "$work/step")
  last_failure="The step \"$step\" failed: $cause"
  printf 'demo: FAILED: %s\ndemo: the failed step was "%s"\n' "$cause" "$step" >&2
  rm "$work/failure"
}

# run_steps FUNCTION...: stops at the first failure, reports it, and sets has_failed.
# Do not call it in a condition, where Bash ignores `set -e`.
run_steps() {
  (
    trap 'note_unexpected_failure $? "$BASH_COMMAND"' EXIT
    for steps in "$@"; do "$steps"; done
  ) &
  steps_job=$!
  wait $steps_job || { has_failed=1; report_failure; }
  steps_job=
}

end() {  # end STATUS [MESSAGE]
  has_reported_end=1
  trap '' PIPE  # otherwise a closed standard error would call this function recursively
  [ -z "${2:-}" ] || printf '\ndemo: %s\n' "$2" >&2 || true  # the terminal may be gone
  exit "$1"
}
wait_for_server() {  # wait_for_server MESSAGE
  wait "$server" || has_failed=1
  end "${has_failed:-0}" "$1"
}

clean_up() {  # clean_up STATUS COMMAND
  set +e
  trap '' INT TERM HUP PIPE
  if [ -z "$has_reported_end" ]; then
    note_unexpected_failure "$1" "$2"
    report_failure
  fi
  for pid in $steps_job $processes; do
    kill -TERM "$pid" 2>/dev/null && wait "$pid" 2>/dev/null
  done
  rm -rf "$work"
  # Leaves the build directory to the user who called sudo.
  [ -z "${SUDO_UID:-}" ] || [ "$(id -u)" -ne 0 ] || [ ! -d build ] || chown -R "$SUDO_UID${SUDO_GID:+:$SUDO_GID}" build
}
trap 'clean_up $? "$BASH_COMMAND"' EXIT
trap 'end 129 "The terminal has closed; stopping everything."' HUP
trap 'end 130 "Interrupted; stopping everything."' INT
trap 'end 141 "The output was closed; stopping everything."' PIPE
trap 'end 143 "Terminated; stopping everything."' TERM
