# The demo's steps that inject failures under load.

rate=200 load_seconds=24 rollback_seconds=16
load_file=/run/muster-dev/demo-load  # on a node; each load continues while its file exists

show_failures() {
  show_crashes
  show_bad_release
  check_crash_load
  show_rollback
  show_repair
  show_mesos_outage
  check_rollback_load
  show_partition
  show_status
}

# Ends the faults that a failed step has left, so that the user can explore a working cluster.
undo_faults() {
  {
    dev heal 3
    dev start-agent 1
    dev master start
    on 1 rm -f $load_file.host
    on 2 rm -f $load_file.container $load_file.rollback
    [ ! -e "$work/deployment" ] || marathon DELETE "/v2/deployments/$(cat "$work/deployment")"
  } >/dev/null 2>&1 || true
}

# start_load REPORT SECONDS NODE [--container]: the load lasts at least this long, and until end_load, so that it covers
# its steps on a slow machine too.
start_load() {
  on "$3" touch "$load_file.$1"
  dev exec "${@:3}" -- muster-dev load --url "$url" --rate $rate --seconds "$2" --while-file "$load_file.$1" --timeout 10 --json \
    >"$work/$1.json" 2>"$work/$1.log" &
}
end_load() { on "$2" rm "$load_file.$1"; }  # end_load REPORT NODE
pause() { sleep "$1"; kill -0 "$running_load" 2>/dev/null || fail "the load ended early"; }
at() { printf '    +%2ds  %s\n' "$((SECONDS - load_start))" "$*"; }

show_crashes() {
  local pid deadline
  step "Failures under load: $rate new connections per second from a node and from a container, without retries"
  await_backends 2 web 3
  show "muster-dev load --url $url --rate $rate --seconds $load_seconds"
  start_load host $load_seconds 1
  host_load=$! running_load=$! load_start=$SECONDS
  start_load container $load_seconds 2 --container
  container_load=$!
  pid=$(dev ps | awk '$1 == "/web" && $2 == 1 {print $7}')
  pause 4
  dev kill --app /web --instance 1 --signal KILL >/dev/null
  # The signal is asynchronous: the instance accepts connections until it has exited.
  deadline=$((SECONDS + 10))
  while [ -e "/proc/$pid" ]; do
    [ "$SECONDS" -lt "$deadline" ] || fail "the killed instance did not exit within 10 s"
    sleep 0.002
  done
  killed_at=$(date +%s.%N)
  at "killed an instance (kill -9); Marathon replaces it"
  pause 5
  dev scale /web 5 >/dev/null
  at "scaled the app to five instances"
  pause 5
  dev kill-agent 1 >/dev/null
  at "killed the muster daemon on node 1 (kill -9); the kernel continues to balance"
  pause 4
  dev start-agent 1 >/dev/null
  at "restarted the daemon, which adopts the kernel's existing rules"
}

is_deployed() { [ "$(marathon GET /v2/deployments)" = '[]' ]; }
running_tasks() { dev ps | awk '$1 == "/web" && tolower($3) ~ /running/ {print $8}' | sort; }
bad_tasks() { running_tasks | grep -vxFf "$work/good"; }

show_bad_release() {
  step "Bad release under load: tasks that fail their health check receive no request"
  await 30 "the scaling of /web did not finish" is_deployed
  running_tasks >"$work/good"
  start_load rollback $rollback_seconds 2
  rollback_load=$! running_load=$! load_start=$SECONDS
  pause 1
  show "curl -X PUT -d '{\"cmd\": ...}' marathon:8080/v2/apps/web   # its /health returns 503"
  # shellcheck disable=SC2016  # Marathon expands $PORT0
  marathon PUT /v2/apps/web -d '{"cmd": "exec muster-dev serve --http $PORT0 --health-file missing"}' |
    sed -E 's/.*"deploymentId":"([^"]+)".*/\1/' >"$work/deployment" || fail "Marathon rejected the release"
  await 10 "the bad release did not start" bad_tasks
  pause 3
  await 10 "the bad release has no running task" bad_tasks
  cp "$work/awaited" "$work/bad"
  at "$(wc -l <"$work/bad") tasks of the bad release are running, and the deployment is stuck"
}

check_crash_load() {
  local from
  step "Result of the load that began before the failures"
  end_load host 1
  end_load container 2
  wait "$host_load" || true  # status 1 means a failed request; those are examined below
  wait "$container_load" || true
  for from in host container; do
    [ -s "$work/$from.json" ] || fail "the load generator wrote no report: $(cat "$work/$from.log")"
    printf '    from the %-10s sent %s, answered %s, failed to connect %s, in flight on the killed instance %s\n' "$from:" \
      "$(json_number $from sent)" "$(json_number $from answered)" \
      "$(json_number $from failed_before_connect)" "$(json_number $from failed_after_connect)"
  done
  for from in host container; do
    [ "$(json_number $from sent)" -ge $((rate * load_seconds * 9 / 10)) ] || fail "the load did not reach its rate"
    [ "$(json_number $from failed_before_connect)" -eq 0 ] || lost $from "connections failed"
    # Requests that the killed instance had already accepted cannot be saved. There are few of them, and each began
    # before that instance exited. Any other lost request is a failure.
    [ "$(json_number $from failed_after_connect)" -le 20 ] || lost $from "requests were lost"
    { grep -oE '"time":[0-9.]+' "$work/$from.json" || true; } |
      awk -F: -v killed_at="$killed_at" '$2 > killed_at {is_late = 1} END {exit is_late}' || lost $from "requests were lost after the kill"
  done
}

show_rollback() {
  local deployment
  step "Rollback under load: Marathon replaces every task"
  bad_tasks >>"$work/bad" || true  # Marathon may have replaced some
  deployment=$(cat "$work/deployment")
  show "curl -X DELETE marathon:8080/v2/deployments/$deployment"
  marathon DELETE "/v2/deployments/$deployment" >/dev/null || fail "Marathon rejected the rollback"
  rm "$work/deployment"
  await 30 "the rollback did not finish" is_deployed
  pause 0
  at "rolled back"
}

show_repair() {
  local handle repaired_at
  step "Repair: muster undoes an edit of its kernel rules, and its self-test confirms that traffic flows"
  await 15 "node 1 is not ready" on 1 curl -sSf -m 2 http://localhost:61421/readyz
  handle=$(on 1 nft -a list chain ip muster output | sed -n 's/.*ip daddr .* jump services # handle //p')
  show "nft replace rule ip muster output handle $handle counter   # instead of: jump services"
  on 1 nft replace rule ip muster output handle "$handle" counter || fail "nft could not edit the rule"
  is_repaired() { on 1 nft list chain ip muster output | contains 'ip daddr .* jump services'; }
  await 15 "muster did not restore the rule" is_repaired
  on 1 curl -sS -m 5 "$url" >/dev/null || fail "$url was unreachable after the repair"
  repaired_at=$(date +%s)
  is_tested() {
    metrics | awk -v since="$repaired_at" '
      /^muster_self_test_passed.*host_vip/ {passed = $2}
      /^muster_self_test_timestamp_seconds.*host_vip/ {time = $2}
      END {exit !(passed == 1 && time > since + 1)}'
  }
  await 20 "the self-test does not pass" is_tested
  illustrate lines_matching 'restored nftables rules' dev logs 1
  illustrate lines_matching '^self-test' on 1 muster status
}

show_mesos_outage() {
  step "Mesos outage: VIPs and DNS keep working without the master"
  show "muster-dev master kill"
  dev master kill >/dev/null
  for _ in 1 2 3 4 5 6; do
    on 2 curl -sS -m 5 "$url" >/dev/null || fail "$url was unreachable without the master"
    sleep 0.5
  done
  on 3 dig +short web.marathon.mesos | contains '^10\.66\.' || fail "the DNS records disappeared without the master"
  illustrate lines_matching '^(ready|mesos|cluster)' on 1 muster status
}

check_rollback_load() {
  local from
  step "Result of the load that began before the bad release"
  end_load rollback 2
  wait "$rollback_load" || lost rollback "requests failed during or after the rollback"
  for from in host container rollback; do
    ! contains -Ff "$work/bad" "$work/$from.json" || lost $from "the bad release received requests"
  done
  echo "    sent $(json_number rollback sent), answered $(json_number rollback answered), none by the bad release"
  dev master start >/dev/null
}

show_partition() {
  local since
  step "Network partition: the other nodes remove the backends of node 3"
  uses_node_3() { on 1 muster vips | contains '10\.66\.0\.3:31'; }
  avoids_node_3() { on 1 muster vips >"$work/vips" && ! contains '10\.66\.0\.3:31' "$work/vips"; }
  show "muster-dev cut 3"
  dev cut 3 >/dev/null
  since=$(milliseconds)
  await 10 "the backends of node 3 are still in use" avoids_node_3
  echo "    backends removed after $(($(milliseconds) - since)) ms (measured by polling 'muster vips')"
  illustrate on 1 muster members
  for _ in $(seq 20); do
    on 1 curl -sS -m 5 "$url" >/dev/null || fail "a request failed during the partition"
  done
  dev heal 3 >/dev/null
  await 15 "node 3 did not come back" uses_node_3
  echo "    partition healed; the backends of node 3 are in use again"
}

show_status() {
  local command
  step "Observability: status, VIPs and networks"
  await 15 "node 1 did not become ready again" on 1 curl -sSf -m 2 http://localhost:61421/readyz
  await_backends 1 web 5
  await_backends 1 search 3
  await_backends 1 echo 2
  await_backends 1 shop 3  # two tasks, and the server outside Mesos
  await 30 "node 1 reports a problem" on 1 muster status
  await 15 "node 1 reports a problem with its networks" on 1 muster networks
  await 15 "node 1 serves no metrics" has_metrics
  for command in status vips networks; do
    show "muster $command"
    illustrate on 1 muster $command
  done
  is_server_running || fail "the cluster has stopped"
}
