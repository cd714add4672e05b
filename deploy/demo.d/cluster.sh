# Starts and controls the demo's cluster.

name=demo$$  # unique, so that several demos can run
url=http://web.marathon.l4lb.thisdcos.directory/

dev() { local command=$1; shift; "$bin/muster-dev" "$command" --name "$name" "$@"; }
on() { local node=$1; shift; dev exec "$node" -- "$@"; }  # on NODE COMMAND...
marathon() { on 1 curl -sS --fail-with-body -m 5 -X "$1" "http://10.66.0.250:8080$2" "${@:3}"; }  # marathon METHOD PATH [OPTION...]
metrics() { on 1 curl -sS -m 5 http://localhost:61421/metrics; }
status_url() { dev ps --json | sed -n 's/.*"status_url":"\([^"]*\)".*/\1/p'; }

backends() {  # backends NODE APP: prints the active IPv4 backends of the app's VIP
  on "$1" muster vips | awk -v vip="$2.marathon:" '/^[^ ]/ {is_wanted = index($1, vip) == 1}
    is_wanted && match($0, /[0-9.]+:[0-9]+ +in /) {$0 = substr($0, RSTART); if ($1 ~ /\./) print $1}'
}
has_backends() {  # has_backends NODE APP COUNT
  local found
  found=$(backends "$1" "$2") && echo "$found" && [ "$(grep -c . <<<"$found")" -eq "$3" ]
}
await_backends() { await 30 "the VIP of /$2 does not have $3 backends on node $1" has_backends "$@"; }

# Tries what muster-dev does first. The arguments are options of unshare.
try_namespaces() {
  unshare "$@" --net --mount --uts --pid --fork --mount-proc sh -ec '
    mount -t tmpfs none /run
    ip link add bridge0 type bridge
    ip link add veth0 type veth peer name veth1
    nft add table ip demo' 2>&1
}

# Sets is_rootless, or namespace_error if this machine cannot run the cluster.
check_namespaces() {
  local error=''
  is_rootless=1 namespace_error=''
  if [ "$(id -u)" -eq 0 ]; then
    namespace_remedy="For load balancing, run the demo on a host, in a virtual machine, or in a container with --privileged (CAP_SYS_ADMIN and CAP_NET_ADMIN)."
  else
    namespace_remedy="For load balancing, run 'sudo deploy/demo'. A container also needs --privileged."
  fi
  if [ "$(id -u)" -eq 0 ] && error=$(try_namespaces); then
    # Root of a container's user namespace has the same limits as an ordinary user.
    ! grep -qE '^ *0 +0 +4294967295$' /proc/self/uid_map 2>/dev/null || is_rootless=
    [ -e /proc/self/uid_map ] || is_rootless=
  elif ! error=$(try_namespaces --map-root-user); then
    namespace_error=${error%%$'\n'*}
    namespace_error=${namespace_error:-unshare failed}
  fi

  if [ -n "$namespace_error" ]; then
    echo "    It cannot create network namespaces ($namespace_error)."
    echo "    The demo will serve DNS, the list of VIPs, the status page and metrics from a recorded state. No connection is balanced."
    echo "    $namespace_remedy"
  elif [ -n "$is_rootless" ]; then
    echo "    It can, in a user namespace. The demo skips network policy, which needs root on the host."
  else
    echo "    It can."
  fi
}

start_cluster() {
  local apps=(examples/{web,echo-udp,shop,search,own-address}.json)
  [ -n "$is_rootless" ] || apps+=(examples/two-tenants.json)
  step "Starting three nodes, an emulated Mesos master and Marathon, and the example apps"
  show "muster-dev --nodes 3 --marathon ${apps[*]}"
  start_process "$work/cluster.log" "$bin/muster-dev" --name "$name" --nodes 3 --muster "$bin/muster" --marathon "${apps[@]}"
  server=$!
}

print_cluster_logs() {
  {
    echo "demo: the end of the cluster's log:"
    illustrate tail -n 8 "$work/cluster.log"
    if is_server_running; then
      echo "demo: the end of node 1's log:"
      illustrate tail -n 8 <(dev logs 1 2>&1)
    else
      echo "demo: the cluster has stopped"
    fi
  } >&2
}

print_cluster_hints() {
  local page
  page=$(status_url || true)
  heading "The cluster keeps running${has_failed:+, although a step failed}. Ctrl-C removes it."
  [ -z "$page" ] || print_page_hint "$page"
  cat <<END
    To explore the cluster, run this in another terminal$([ "$(id -u)" -ne 0 ] || echo ', as root'):

    export PATH=$(printf %q "$bin"):\$PATH MUSTER_DEV_NAME=$name
    muster-dev ps                                  # nodes and tasks
    muster-dev exec 1 -- bash                      # a shell on node 1; there:
        curl $url
        dig web.marathon.mesos
        muster status
        curl localhost:61421/metrics
    muster-dev exec 2 --container -- curl -s $url
    muster-dev scale /web 1
    muster-dev kill --app /search
    muster-dev master kill                         # stop the Mesos master; traffic continues
END
}
