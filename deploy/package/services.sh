# Upgrade and removal steps for all package formats. `pack` inserts this file into the scripts that need it.

# The units that start other units come first, so that nothing starts again while the list is stopped.
units="muster.service muster-edge.path muster-edge-certs.path muster-edge-certs.timer muster-netns.socket muster-ipset.socket
  muster-docker.timer muster-docker.service
  muster-edge-start.service muster-edge.service muster-edge-certs-watch.service muster-edge-certs.service
  muster-netns.service muster-ipset.service"
# Starts and stops units. The .deb uses deb-systemd-invoke instead, which obeys the host's policy-rc.d.
invoke=systemctl

has_systemd() { [ -d /run/systemd/system ]; }

# Returns true if the daemon exited because of its configuration. The next version may accept that configuration.
rejected_configuration() {
  systemctl is-failed --quiet muster.service && [ "$(systemctl show -p ExecMainStatus muster.service)" = ExecMainStatus=2 ]
}

# Returns true if systemd keeps trying to start the daemon, as it does after a failed upgrade. try-restart ignores that unit.
is_failing_to_start() {
  systemctl show -p SubState muster.service | grep -qE '=(auto-restart|stop-post|start)'
}

report_failed_restart() {
  echo "muster: the daemon failed to restart after the upgrade; for the cause, run: journalctl -u muster -n 20" >&2
  return 1
}

# Returns false, and prints the errors, if PROGRAM rejects the configuration of the running daemon. The daemon's own
# variables and options apply, because a drop-in may have set them. Usage: accepts_running_configuration PROGRAM
accepts_running_configuration() {
  has_systemd || return 0
  pid=$(systemctl show -p MainPID muster.service 2>/dev/null | cut -d= -f2)
  [ "${pid:-0}" != 0 ] || return 0
  # Status 1 reports a signing key that is not listed, with which the daemon does start.
  max_status=1 credentials=''
  # For root, check-config ignores the unit's groups. For other users, status 1 also reports an unreadable secret.
  if systemctl show -p SupplementaryGroups muster.service | grep -q '=.'; then
    max_status=0
    credentials=$(awk '/^Uid:/ {user = $2} /^Gid:/ {group = $2} /^Groups:/ {for (i = 2; i <= NF; i++) groups = groups "," $i}
      END {print "chroot --userspec=" user ":" group " --groups=" group groups " /"}' "/proc/$pid/status")
  fi
  # shellcheck disable=SC2016,SC2086
  {
    grep -z '^MUSTER_' "/proc/$pid/environ" || true
    printf '%s\0' $credentials "$1" check-config
    sed -z '1,/^agent$/d' "/proc/$pid/cmdline"
  } 2>/dev/null | xargs -0 sh -c 'env "$@" >/dev/null; [ $? -le "$0" ]' $max_status
}

# Fails before the running daemon is stopped for a configuration that its replacement rejects.
# Usage: require_valid_configuration PROGRAM NEXT-STEP
require_valid_configuration() {
  accepts_running_configuration "$1" && return
  echo "muster: the new version rejects the configuration, so the previous daemon keeps running; fix the error above, then $2" >&2
  return 1
}

# Units that the operator stopped stay stopped. Connections continue, because the kernel balances without the daemon.
# HAProxy keeps running, because a restart would close its connections. Returns false if the daemon does not start.
restart_if_running() {
  has_systemd || return 0
  # Static packages omit this unit. If it stayed active, it would not work after a rollback.
  [ -e /lib/systemd/system/muster-ipset.socket ] || systemctl stop muster-ipset.socket >/dev/null 2>&1 || true
  systemctl daemon-reload || true
  # The helpers are stateless, and the next request starts their new versions.
  $invoke stop muster-netns.service muster-ipset.service >/dev/null 2>&1 || true
  action=try-restart
  if rejected_configuration || is_failing_to_start; then action=restart; fi
  $invoke $action muster.service >/dev/null 2>&1 || report_failed_restart
}

# Repairs the files that `muster resolv install` of an earlier release wrote. Usage: upgrade_resolver_files PROGRAM
upgrade_resolver_files() {
  [ -e /etc/systemd/system/muster-resolved.service ] || return 0
  "$1" resolv install --upgrade | grep -v '^wrote ' >&2 || true
}

# 0-muster.network was 05-muster.network up to 0.5.0. It now sorts first, so it would hide an override of the old name.
copy_network_overrides() {
  for suffix in network network.d; do
    old_path=/etc/systemd/network/05-muster.$suffix new_path=/etc/systemd/network/0-muster.$suffix
    if [ ! -e $old_path ] || [ -e $new_path ]; then continue; fi
    cp -a $old_path $new_path || continue
    echo "muster: copied $old_path to $new_path, because the package's file was renamed; make further changes there" >&2
  done
}

# Restarts the watcher of the ingress certificates. The .deb of 0.9.0 stops it, so it must return even if the upgrade fails.
restart_certificate_watcher() {
  has_systemd && systemctl is-active --quiet muster-edge.service || return 0
  systemctl daemon-reload || true
  # deb-systemd-invoke would skip this unit if it has failed, because it is never enabled.
  systemctl restart muster-edge-certs.path || true
}

# Restores the resolver and removes the kernel rules, which would otherwise become stale. DNS clients return to the
# previous servers, and VIP connections fail immediately. Usage: stop_and_clean_up PROGRAM
stop_and_clean_up() {
  ! has_systemd || $invoke stop muster.service >/dev/null 2>&1 || true
  "$1" resolv remove >/dev/null || true
  "$1" docker remove | grep '^Restart Docker' >&2 || true
  cleanup_output=$("$1" cleanup) || echo "muster: the remaining rules and routes stay in the kernel until the next reboot" >&2
  case $cleanup_output in
    *"kept the overlay networks"*)
      echo "muster: containers still use an overlay network, so muster0 and its nftables tables stay until the next reboot" >&2 ;;
  esac
  for unit in $units; do
    ! has_systemd || $invoke stop "$unit" >/dev/null 2>&1 || true
  done
}

# `muster network install` writes this file.
overlay_sysctls=/etc/sysctl.d/60-muster-network.conf

remove_overlay_sysctls() {
  [ -e $overlay_sysctls ] || return 0
  rm -f $overlay_sysctls
  echo "muster: removed $overlay_sysctls; IP forwarding stays enabled until the next reboot" >&2
}
