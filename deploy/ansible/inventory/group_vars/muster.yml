---
# Or set muster_package_file instead of these three variables.
muster_repository_url: https://packages.example.com/muster
muster_repository_key: "{{ playbook_dir }}/files/muster.asc"
muster_version: 0.10.0+static

muster_gossip_key: "{{ vault_gossip_key }}"

muster_config:
  mesos:
    observer: "no"
  gossip:
    cluster: production
    join: "{{ groups['muster_observers'] }}"
