---
muster_gossip_key_file: /etc/muster/gossip.key
muster_package_copy: "/var/cache/muster{{ muster_package_file | splitext | last }}"

# Another process, such as unattended-upgrades, can hold the lock of dpkg for minutes. The retries are five seconds apart.
muster_dpkg_lock_error: "(?i)frontend lock|database (is locked|lock)|could not get lock|failed to lock"
muster_dpkg_lock_retries: 60

# The contents of muster.toml. Later entries override earlier ones.
muster_settings: >-
  {{ [{'gossip': {'key_file': muster_gossip_key_file}} if muster_gossip_key else {},
      muster_dnsmasq_settings if muster_resolver == 'dnsmasq' else {},
      muster_config,
      muster_config_overrides] | combine(recursive=true) }}

muster_dnsmasq_settings:
  dns:
    listen: ["127.0.0.1:{{ muster_dnsmasq_port }}"]
    # Containers send external names to muster too. Forwarding them to dnsmasq would form a loop for some cluster domains.
    upstreams: >-
      {{ ansible_facts.dns.nameservers | default([])
         | reject('match', '127[.]|::1$') | reject('in', ansible_facts.all_ipv4_addresses | default([])) | list }}
    monitor_resolver: true

muster_cluster_domains:
  - "{{ muster_settings.dns.domain | default('mesos') }}"
  - thisdcos.directory
  - thisdcos.global
  - dcos.directory
  - zk
  - spartan

# In check mode, the package manager cannot see a source that the run would have added.
muster_source_is_missing: >-
  {{ ansible_check_mode and (muster_copied_package is changed or muster_signing_key is changed or muster_repository is changed) }}
# In check mode, the commands of a package that the run would have installed are not available.
muster_package_is_missing: "{{ muster_source_is_missing or (ansible_check_mode and muster_package is changed) }}"
muster_setup_options: "--json{{ ' --dry-run' if ansible_check_mode else '' }}"
# Runs files/docker_restart.py from standard input.
muster_docker_script: "{{ ansible_facts.python.executable }} -{{ ' --dry-run' if ansible_check_mode else '' }}"
