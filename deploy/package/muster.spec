# The .rpm, built from the files that `pack` has arranged in %{root}.
Name: muster
Version: %{version_}
Release: 1
Summary: Service discovery and load balancing for apps on Apache Mesos
License: Apache-2.0
Packager: %{maintainer}
Requires(pre): /usr/bin/getent, /usr/sbin/useradd
AutoReqProv: no

%global __os_install_post %{nil}
%global _build_id_links none
%global debug_package %{nil}
# Formats that rpm 4.11 on RHEL 7 can read.
%global _binary_payload w9.gzdio
%global _binary_filedigest_algorithm 8

%description
The muster daemon runs on every node of a Mesos cluster. It gives each app with
a VIP_0 port label a stable DNS name and a virtual IP address, and load balances
connections across the app's healthy tasks in the kernel. It also serves DNS
records that are compatible with Mesos-DNS and DC/OS, and forwards other queries
upstream. It replaces Minuteman, Spartan and Mesos-DNS.

%install
cp -a %{root}/. %{buildroot}

%files -f %{list}

%pre
#include services.sh
#include host.sh
add_users

%post
#include services.sh
#include host.sh
make_directories
write_systemd_overrides
copy_network_overrides
if [ "$1" = 1 ]; then
  ! has_systemd || systemctl daemon-reload
  echo "muster: set mesos.masters in /etc/muster/muster.toml, then run: systemctl enable --now muster"
else
  upgrade_resolver_files /usr/bin/muster
  restart_certificate_watcher
  require_valid_configuration /usr/bin/muster "run: systemctl restart muster" || exit 1
  restart_if_running
fi

%preun
#include services.sh
#include host.sh
[ "$1" != 0 ] || uninstall /usr/bin/muster

%postun
#include services.sh
#include host.sh
[ "$1" != 0 ] || remove_systemd_overrides
