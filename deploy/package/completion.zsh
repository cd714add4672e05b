#compdef muster
# zsh completion of muster(1)
_muster() {
  local -a commands client
  commands=(
    'agent:Run the muster daemon'
    'check:Check that this host can run muster'
    'check-config:Validate a configuration file'
    'reload:Reload the configuration of the daemon'
    'cleanup:Remove muster rules and routes from the kernel'
    'resolv:Configure the host resolver to use muster'
    'docker:Give Docker containers cluster names, VIPs and overlay networks'
    'network:Set up the Mesos agent, Docker or BIRD for overlay networks'
    'keys:List, generate and rotate gossip keys'
    'status:Show the health and problems of this node'
    'apps:List the apps with their health'
    'members:List the nodes of the cluster'
    'vips:List all VIPs and their backends'
    'vip:Show one VIP and the state of each backend'
    'tasks:List Mesos tasks'
    'records:List DNS records'
    'networks:List overlay networks and subnets'
    'policy:Show network policy and denied connections'
    'edge:Show ingress routes and certificates'
    'calls:Show the service map'
    'changes:List recent cluster events'
    'top:Monitor connection rates per VIP'
    'trace:Test each step of a connection'
    'resolve:Look up a DNS name'
    'connectivity:Test the network paths between nodes'
    'debug:Collect diagnostics for a bug report'
    'wait:Wait until an app is ready on all nodes'
    'drained:Wait until tasks have no connections'
    'drain:Stop new connections to tasks'
    'undrain:Undo a drain'
    'import:Convert Mesos-DNS, DC/OS or marathon-lb settings'
    'compare:Compare with dcos-net or Mesos-DNS'
    'help:Show the help for a command'
    'version:Print the version'
  )
  if (( CURRENT == 2 )); then
    _describe command commands
    return
  fi
  local address='--address[HTTP address of the daemon]:host and port:'
  local config='--config[Configuration file]:file:_files'
  local override='*--set[Override a configuration key]:key=value:'
  local json='--json[Print JSON]'
  local -a timeout=('--timeout[Maximum time to wait]:duration:' '--time[Same as --timeout]:duration:')
  client=($address $json)
  # _arguments expects the command in the first word.
  shift words
  (( CURRENT-- ))
  case $words[1] in
    help) _describe command commands ;;
    version) _arguments $json ;;
    agent) _arguments $config $override '--print-config[Print the effective configuration]' ;;
    check) _arguments $config $json ;;
    check-config) _arguments $config $override '--as[Path at which the file will be installed]:file:_files' '--reference[List all configuration keys]' '1:file:_files' ;;
    reload) _arguments $config $json '--pid[process to signal if the control socket is unavailable]:pid:_pids' ;;
    cleanup) _arguments $config $json $override ;;
    import) _files ;;
    resolv) _arguments $config $json '--no-verify[Install without testing the result]' '--dry-run[Print the changes without making them]' '1:action:(install remove check)' ;;
    docker) _arguments $config $json '--dry-run[Print the changes without making them]' '1:action:(install remove sync)' ;;
    network) _arguments $config $json '--dry-run[Print the changes without making them]' '--folder[CNI configuration directory]:directory:_files -/' '--as[AS number of this node]:number:' '*--peer[address of a router]:address:' '--peer-as[AS number of the routers]:number:' '--vips[also announce the VIP range]' '--public[allow public address ranges]' '1:action:(install remove docker bird)' '2:network:' ;;
    keys) _arguments $config $json '--socket[Control socket of the daemon]:file:_files' '--ignore-offline[Proceed even if offline nodes could not rejoin]' '--force[Proceed even if nodes would lose contact]' '1:action:(list new public add use drop)' '2:key ID:' ;;
    policy) _arguments $client '1:action:(suggest)' '2:app:' ;;
    trace) _arguments $client '--from[Calling app]:app:' '1:name:' ;;
    tasks) _arguments $client '--node[Host address or Mesos agent ID]:node:' '1:app:' ;;
    status) _arguments $client '--wait[Wait until the node works]:duration:' '--ready[Base the exit status on readiness only]' ;;
    resolve) _arguments $client '--server[DNS server to query]:host and port:' '*:name and type:' ;;
    wait) _arguments $client $timeout '--instances[Required number of tasks]:number:' '--since[Earliest task creation time]:Unix time:' '--framework[Framework of the app]:name:' '1:app:' ;;
    drained) _arguments $client $timeout '--node[Host address or Mesos agent ID]:node:' '*:task ID:' ;;
    changes) _arguments $client {-f,--follow}'[Keep printing new events]' '1:name:' ;;
    drain|undrain) _arguments $config $client '--node[Host address or Mesos agent ID]:node:' '--socket[Control socket of the daemon]:file:_files' '--framework[Framework name or ID]:framework:' '*:task ID:' ;;
    debug) _arguments $address $config '--output[Output file]:file:_files' ;;
    top) _arguments $client '--interval[Refresh interval]:seconds:' '--count[Number of samples]:count:' '--rows[Number of VIPs to show]:rows:' ;;
    *) _arguments $client '--help[Show the help]' '*:name:' ;;
  esac
}
_muster "$@"
