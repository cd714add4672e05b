# Hosts that boot systemd. The area's label leaves these tests to `tests/stage hosts`, which runs the files in parallel.
# Cases with `LABELS long` run only in the stages long_hosts and packages.
muster_pytest("hosts: installation and reboot" hosts/boot_test.py TIMEOUT 600)
muster_pytest("hosts: the ingress and its certificates" hosts/ingress_test.py TIMEOUT 600)
muster_pytest("hosts: upgrade, removal and restarts" hosts/lifecycle_test.py TIMEOUT 600)
muster_pytest("hosts: a rolling upgrade and rollback under traffic" hosts/rolling_upgrade_test.py LABELS long TIMEOUT 900)
muster_pytest("hosts: an upgrade and rollback with the overlay, the ingress and direct return" hosts/feature_upgrade_test.py
  LABELS long TIMEOUT 1800)
muster_pytest("hosts: external names resolve during a crash loop" hosts/crash_loop_test.py TIMEOUT 600)
muster_pytest("hosts: address changes, reloads and the sandbox" hosts/follow_test.py TIMEOUT 600)
set(quick_resolver_cases "(lifecycle and (resolvconf or network_manager)) or stopped_daemon")
muster_pytest("hosts: resolver managers" hosts/resolver_test.py SELECT "${quick_resolver_cases}" TIMEOUT 900)
muster_pytest("hosts: further resolver managers, images and a bypass" hosts/resolver_test.py
  SELECT "not (${quick_resolver_cases} or setup_of_release)" LABELS long TIMEOUT 1800)
muster_pytest("hosts: resolver setups of earlier releases" hosts/resolver_test.py SELECT setup_of_release LABELS long TIMEOUT 1800)
set(quick_side_effect_cases "catch_all or (used_address and 0.6.0)")
muster_pytest("hosts: no side effects with systemd-resolved" hosts/side_effects_test.py SELECT "${quick_side_effect_cases}" TIMEOUT 900)
muster_pytest("hosts: no side effects with further resolvers" hosts/side_effects_test.py
  SELECT "not (${quick_side_effect_cases} or test_role)" LABELS long TIMEOUT 1800)
muster_pytest("hosts: no side effects of the role with Docker" hosts/side_effects_test.py SELECT test_role LABELS long TIMEOUT 3600)
set(quick_ubuntu_cases "reboot or zones or encrypted or nss_resolve")
muster_pytest("hosts: Ubuntu's defaults and systemd-resolved" hosts/ubuntu_test.py SELECT "${quick_ubuntu_cases}" TIMEOUT 900)
muster_pytest("hosts: further setups of systemd-resolved" hosts/ubuntu_test.py SELECT "not (${quick_ubuntu_cases})" LABELS long TIMEOUT 1200)
muster_pytest("hosts: every driver after a reboot on Debian 12's kernel" hosts/kernel_test.py LABELS long TIMEOUT 2400)
muster_pytest("hosts: the contents of the package and the sandboxes of its units" hosts/package_test.py LABELS long TIMEOUT 1200)
muster_pytest("hosts: installation and upgrade from the APT and RPM repositories" hosts/repository_test.py LABELS long packages TIMEOUT 1800)
muster_pytest("hosts: the arm64 package in a virtual machine" hosts/arm64_test.py LABELS long packages TIMEOUT 2400)
muster_pytest("hosts: BGP with the packaged units of muster and BIRD" hosts/bgp_test.py LABELS long TIMEOUT 900)
muster_pytest("hosts: the Docker setup and its timer" hosts/docker_setup_test.py LABELS long TIMEOUT 600)
muster_pytest("hosts: the WireGuard guide survives a reboot" hosts/wireguard_boot_test.py LABELS long TIMEOUT 600)
# This test boots no host, but needs the stage's WireGuard packages. The stage kernel_debian12 runs all of its cases.
muster_pytest("hosts: WireGuard encrypts the traffic between nodes" e2e/network/wireguard_test.py SELECT "every_path or empty" TIMEOUT 600)
set(quick_ansible_cases "fresh_hosts or forms_a_cluster")
muster_pytest("hosts: Ansible installs a fleet" hosts/ansible_test.py SELECT "${quick_ansible_cases}" TIMEOUT 1500)
muster_pytest("hosts: Ansible changes a fleet, stops at a broken node, rotates keys and upgrades" hosts/ansible_test.py
  SELECT "not (${quick_ansible_cases})" LABELS long TIMEOUT 3600)
