# Serves a recorded Mesos state on the loopback interface, for a machine that cannot run the cluster.
# state.json is the emulated master's GET /state with examples/web.json and examples/echo-udp.json on three nodes.

# Prints three distinct ports that are free for both TCP and UDP.
free_ports() {
  python3 - <<'END'
import socket
ports = {}
while len(ports) < 3:
    tcp = socket.create_server(("127.0.0.1", 0))
    with socket.socket(type=socket.SOCK_DGRAM) as udp:
        try:
            udp.bind(tcp.getsockname())
        except OSError:
            continue
    ports[tcp.getsockname()[1]] = tcp
print(*ports)
END
}

start_recorded_node() {
  local master_port
  step "Starting one daemon with a recorded Mesos state, without load balancing"
  read -r master_port dns_port http_port < <(free_ports) || fail "cannot listen on 127.0.0.1; enable the loopback interface"
  page=http://127.0.0.1:$http_port/
  mkdir "$work/master"
  cp deploy/demo.d/state.json "$work/master/state"
  cat >"$work/muster.toml" <<END
node.address = "127.0.0.1"
mesos.masters = "http://127.0.0.1:$master_port"
lb.enabled = false
dns.listen = "127.0.0.1:$dns_port"
dns.upstreams = []
metrics.listen = "127.0.0.1:$http_port"
state.directory = ""
control.socket = ""
END
  start_process "$work/master.log" python3 -m http.server --bind 127.0.0.1 --directory "$work/master" "$master_port"
  server=$!
  await 30 "the recorded state is not served" fetch_local -o /dev/null "http://127.0.0.1:$master_port/state"
  start_process "$work/muster.log" "$bin/muster" agent --config "$work/muster.toml"
  server=$!
}

show_recorded_node() {
  local record
  await 30 "the daemon did not become ready" fetch_local "${page}readyz"

  step "VIPs: the label VIP_0 gives the app /web a name and a virtual IP"
  show "muster vips --address 127.0.0.1:$http_port"
  lists_vip() { "$bin/muster" vips --address "127.0.0.1:$http_port" | contains '^web\.marathon:80'; }
  await 15 "the VIP of /web is not listed" lists_vip
  illustrate "$bin/muster" vips --address "127.0.0.1:$http_port"

  step "Service discovery: DNS records compatible with Mesos-DNS"
  query() { dig +noall +answer +tries=1 -p "$dns_port" @127.0.0.1 "$1"; }
  resolves() { query "$1" | contains 'IN.A'; }
  for record in web.marathon.mesos web.marathon.l4lb.thisdcos.directory; do
    show "dig -p $dns_port @127.0.0.1 $record"
    await 15 "$record does not resolve" resolves $record
    illustrate query $record
  done

  step "Metrics and the status page"
  show "curl ${page}metrics"
  serves_metrics() { fetch_local "${page}metrics" | contains '^muster_mesos_tasks'; }
  await 15 "the daemon serves no metrics" serves_metrics
  illustrate lines_matching '^muster_mesos_tasks' fetch_local "${page}metrics"
  await 15 "$page does not show the status page" has_status_page "$page"
}

print_recorded_hints() {
  heading "The daemon keeps running${has_failed:+, although a step failed}. Ctrl-C stops it."
  print_page_hint "$page"
  cat <<END
    No connection is balanced: the tasks are a recording, because the cluster cannot run here ($namespace_error).
    $namespace_remedy
    To see your own cluster's state instead, follow "Without privileges" in docs/basics/start.md.
END
}
