---
- name: Install, configure and start muster
  ansible.builtin.import_tasks: start.yml

# The host's programs must not depend on a daemon without state. The gate itself comes later, because it tests the resolver too.
- name: Wait until muster is ready
  ansible.builtin.command: muster status --ready
  register: muster_readiness
  changed_when: false
  until: muster_readiness is not failed
  retries: "{{ muster_wait_seconds | int }}"
  delay: 1
  when: muster_wait_seconds | int > 0

- name: Register with the system resolver
  ansible.builtin.command: muster resolv install {{ muster_setup_options }}
  register: muster_resolv
  check_mode: false
  changed_when: muster_resolv.rc == 0 and (muster_resolv.stdout | from_json).changed
  when: muster_resolver == 'system' and not muster_package_is_missing

- name: Configure dnsmasq
  ansible.builtin.include_tasks: dnsmasq.yml
  when: muster_resolver == 'dnsmasq'

# Until Docker is set up, the daemon reports its missing networks. The Docker setup therefore has its own gate.
- name: Wait for the daemon
  ansible.builtin.import_tasks: wait.yml
  when: not muster_docker | bool

- name: Set up Docker
  ansible.builtin.include_tasks: docker.yml
  when: muster_docker | bool and not muster_package_is_missing
