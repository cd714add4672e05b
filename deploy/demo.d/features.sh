# The demo's steps that show a feature. A step waits until the daemons know the tasks, and then sends each request once.

has_records() {  # has_records NAME TYPE: three records
  on 1 dig +noall +answer +tries=1 "$@" >"$work/records" && [ "$(grep -c "IN.$2" "$work/records")" -eq 3 ]
}
show_records() {
  show "dig $*"
  await 15 "expected three records for $*" has_records "$@"
  indent <"$work/records"
}
has_metrics() { metrics >"$work/metrics" && contains '^muster_lb_vips' "$work/metrics"; }

# This needs only the app /web, so that a fault in another app or feature cannot hide it.
show_main_job() {
  local page
  await 60 "the VIP of /web does not have 3 backends on node 1" has_backends 1 web 3
  await 15 "the name of the VIP does not resolve" on 1 getent hosts web.marathon.l4lb.thisdcos.directory

  step "Load balancing: the label VIP_0 gives the app /web a name and a virtual IP"
  show "grep VIP_0 examples/web.json"
  illustrate grep -o '"labels.*"}' examples/web.json
  show "curl $url   # on node 1, until all three instances have responded"
  : >"$work/responses"
  instances_reached() { grep '^task' "$work/responses" | sort -u | wc -l; }
  for _ in $(seq 60); do
    on 1 curl -sS -m 5 "$url" >>"$work/responses" || fail "a request to $url failed"
    [ "$(instances_reached)" -lt 3 ] || break
  done
  { grep '^task' "$work/responses" || true; } | sort | uniq -c | indent
  [ "$(instances_reached)" -eq 3 ] || fail "60 requests did not reach all three instances"

  step "Service discovery: DNS records compatible with Mesos-DNS"
  show_records web.marathon.mesos A
  show_records _web._tcp.marathon.mesos SRV

  step "Metrics for Prometheus"
  show "curl localhost:61421/metrics"
  await 15 "node 1 serves no metrics" has_metrics
  illustrate grep -E '^muster_(lb_(vips|backends) |dns_queries_total.zone="mesos")' "$work/metrics"

  step "Status page: open it in your browser to watch the next steps"
  page=$(status_url)
  if [ -z "$page" ]; then
    echo "    The page is unavailable, because this machine's loopback interface is down."
  else
    await 15 "$page does not show the status page" has_status_page "$page"
    print_page_hint "$page"
  fi
}

show_features() {
  show_membership
  show_udp
  show_overlay
  if [ -z "$is_rootless" ]; then
    show_policy
  else
    heading "Network policy: skipped, because it needs root on the host"
  fi
  show_health_checks
  show_slow_task
  show_moving_out
}

show_membership() {
  step "Membership: one node publishes the master's state to the others, and one is its standby"
  dev wait --seconds 60 >"$work/wait.log" 2>&1 || fail "the cluster did not become ready: $(tail -n 1 "$work/wait.log")"
  are_all_alive() { [ "$(on 1 curl -sS -m 5 http://localhost:61421/v1/nodes | grep -o '"status":"alive"' | wc -l)" -eq 3 ]; }
  await 15 "expected three nodes alive" are_all_alive
  show "muster members"
  illustrate on 1 muster members
  show "muster-dev ps"
  illustrate dev ps
}

json_number() {  # json_number REPORT KEY: prints the first such number in $work/REPORT.json
  awk -v key="\"$2\":" 'at = index($0, key) {$0 = substr($0, at + length(key)); sub(/^\{"count":/, ""); print int($0 + 0)}' "$work/$1.json"
}

show_udp() {
  local target=echo.marathon.l4lb.thisdcos.directory:7000 sent answered
  step "Load balancing: a UDP VIP"
  await_backends 2 echo 2
  show "muster-dev load --udp $target --rate 50 --seconds 2"
  on 2 muster-dev load --udp $target --rate 50 --seconds 2 --json >"$work/udp.json" || lost udp "UDP requests were lost"
  sent=$(json_number udp sent) answered=$(json_number udp answered)
  echo "    sent $sent, answered $answered"
  [ "$sent" -gt 0 ] && [ "$sent" = "$answered" ] || lost udp "UDP requests were lost"
}

lost() {  # lost REPORT ERROR: prints the load report and fails
  local median_ms
  median_ms=$(json_number "$1" p50)
  cut -c 1-2000 "$work/$1.json" >&2
  [ "${median_ms:-0}" -lt 200 ] || fail "$2. The median latency was $median_ms ms, so this machine is too busy; retry when it is idle."
  fail "$2"
}

request_task() {  # request_task ERROR COMMAND...: runs one request, and prints the task that responded
  local error=$1; shift
  "$@" >"$work/response" && grep '^task' "$work/response" | indent || fail "$error"
}

show_overlay() {
  local where address node neighbor vip=http://own-address.marathon.l4lb.thisdcos.directory/
  step "Overlay network: every node can reach a container by its IP address"
  read -r where address < <(dev ps | awk '$1 == "/own-address" {print substr($5, 5), $6}') || fail "/own-address has no task"
  has_route() { on "$1" ip -oneline route get "${address%:*}" | contains -vF 'via 10.66.0.254'; }  # the default gateway
  for node in 1 2 3; do
    await_backends $node own-address 1
    await 15 "node $node has no route to $address" has_route $node
  done
  for node in 1 2 3; do
    show "curl http://$address/   # from node $node; the container is on node $where"
    request_task "the container is unreachable from node $node" on $node curl -sS -m 5 "http://$address/"
  done
  neighbor=$((where % 3 + 1))
  show "curl $vip   # its VIP, from a container on node $neighbor"
  request_task "the container is unreachable through its VIP" dev exec $neighbor --container -- curl -sS -m 5 "$vip"
}

show_policy() {
  local address status=0
  step "Network policy: a tenant's database accepts its own web app, and refuses the other tenant's"
  in_app() { local app=$1; shift; nsenter --net="/proc/$(dev ps | awk -v app="$app" '$1 == app {print $7}')/ns/net" "$@"; }
  node_of() { dev ps | awk -v app="$1" '$1 == app {print substr($5, 5)}'; }
  await_backends "$(node_of /blue/web)" blue-db 1
  await_backends "$(node_of /green/web)" blue-db 1
  resolves() { address=$(on 1 dig +short +tries=1 blue-db.marathon.l4lb.thisdcos.directory) && [ -n "$address" ]; }
  await 15 "the VIP of /blue/db has no address" resolves
  show "curl http://$address:5432/   # the VIP of /blue/db, from /blue/web"
  request_task "/blue/web cannot reach its database" in_app /blue/web curl -sS -m 5 --noproxy '*' "http://$address:5432/"
  show "curl http://$address:5432/   # from /green/web"
  in_app /green/web curl -sS -m 5 --noproxy '*' "http://$address:5432/" >"$work/denied" 2>&1 || status=$?
  indent <"$work/denied"
  [ "$status" -eq 7 ] || fail "the connection from /green/web was not refused"
  is_listed() { on 1 muster policy | contains '/green/web .*denied'; }
  await 15 "muster policy does not list the denied connection" is_listed
  show "muster policy"
  illustrate on 1 muster policy
}

milliseconds() { date +%s%3N; }

show_health_checks() {
  local where address task since shop=http://shop.marathon.l4lb.thisdcos.directory/
  step "Health checks: an instance that fails Marathon's health check is removed from the VIP"
  await_backends 1 shop 2
  read -r where address task < <(dev ps | awk '$1 == "/shop" && $2 == 1 {print substr($5, 5), $6, $8}') || fail "/shop has no task"
  show "rm good   # in the sandbox of $task: its /health now returns 503"
  on "$where" rm "/run/muster-dev/tasks/$task/good"
  since=$(milliseconds)
  is_removed() { backends 1 shop >"$work/backends" && ! contains -xF "$address" "$work/backends"; }
  await 10 "the unhealthy instance $address is still a backend" is_removed
  echo "    removed after $(($(milliseconds) - since)) ms (Marathon checks every second)"
  for _ in $(seq 20); do
    on 1 curl -sS -m 5 "$shop" >>"$work/shop" || fail "a request to $shop failed"
  done
  ! contains -F "$task" "$work/shop" || fail "the unhealthy task $task still received a request"
}

show_slow_task() {
  local where task deadline search=http://search.marathon.l4lb.thisdcos.directory/
  step "Slow task: the policy least_connections moves new connections away from it"
  await_backends 1 search 3
  read -r where task < <(dev ps | awk '$1 == "/search" && $2 == 1 {print substr($5, 5), $8}') || fail "/search has no task"
  measure_search() {  # measure_search PHASE: succeeds if the slow task receives under 8% of the requests, instead of a third
    local slow
    on 1 muster-dev load --url "$search" --rate 100 --seconds 1 --timeout 10 --json >"$work/search.json" || lost search "requests to $search failed"
    slow=$(json_number search "$task")
    printf '    %-8s mean latency %3d ms; %2d of 100 requests reached the task\n' "$1" "$(json_number search mean)" "${slow:-0}"
    [ "${slow:-0}" -lt 8 ]
  }
  show "muster-dev load --url $search --rate 100 --seconds 1"
  measure_search healthy: || true
  show "touch slow   # in the sandbox of $task: it now takes 500 ms per request"
  on "$where" touch "/run/muster-dev/tasks/$task/slow"
  deadline=$((SECONDS + 60))  # about 8 s on an idle machine
  until measure_search slow:; do
    [ "$SECONDS" -lt "$deadline" ] || fail "the slow task still received too many requests after 60 s"
  done
  show "muster vip search"
  illustrate on 1 muster vip search
}

# A server that Marathon does not know stands in for the new platform. It ends with the cluster.
show_moving_out() {
  local config=/run/muster-dev/muster.toml shop=http://shop.marathon.l4lb.thisdcos.directory/
  step "Moving out: a server outside Mesos takes half of the VIP of /shop, and its clients keep their URL"
  on 3 sh -c 'muster-dev serve --http 8099 --text outside-mesos >/dev/null 2>&1 &'
  show "cat >>muster.toml   # on node 3, followed by a reload"
  printf '%s\n' '[[vip]]' 'name = "shop:80"' 'framework = "marathon"' 'backends = ["10.66.0.3:8099"]' 'canary_percent = 50' |
    on 3 tee -a $config | indent
  on 3 sh -c 'kill -HUP "$(ss -Hltnp "sport = :61421" | sed "s/.*pid=//; s/,.*//")"' || fail "the daemon of node 3 was not reloaded"
  has_outside_backend() { backends 1 shop | contains -xF 10.66.0.3:8099; }
  await 15 "node 1 does not have the outside backend" has_outside_backend
  show "curl $shop   # 40 times, on node 1"
  # shellcheck disable=SC2046  # one URL for each request
  on 1 curl -sS -m 5 -H 'Connection: close' $(seq -f "$shop#%g" 40) >"$work/moved" || fail "a request to $shop failed"
  contains outside-mesos "$work/moved" && contains '^task shop' "$work/moved" || fail "40 requests did not reach both sides"
  echo "    $(grep -c outside-mesos "$work/moved") reached the server outside Mesos, and $(grep -c '^task shop' "$work/moved") reached a task"
}
