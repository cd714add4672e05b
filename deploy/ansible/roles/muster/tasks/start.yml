---
- name: Check the package source
  ansible.builtin.assert:
    that:
      - ansible_facts.pkg_mgr in ['apt', 'dnf', 'dnf5']
      - muster_package_file != '' or '' not in [muster_repository_url, muster_repository_key, muster_version]
    fail_msg: >-
      Cannot install muster. The host needs APT or DNF, and either muster_package_file, or muster_repository_url,
      muster_repository_key and muster_version.
    quiet: true

- name: Record Docker's settings before any change
  ansible.builtin.command:
    cmd: "{{ muster_docker_script }} begin"
    stdin: "{{ lookup('ansible.builtin.file', 'docker_restart.py') }}"
  changed_when: false
  when: muster_docker | bool

- name: Copy the package file
  ansible.builtin.copy:
    src: "{{ muster_package_file }}"
    dest: "{{ muster_package_copy }}"
    mode: "0644"
  register: muster_copied_package
  when: muster_package_file != ''

- name: Install the package
  ansible.builtin.include_tasks:
    file: "{{ 'apt.yml' if ansible_facts.pkg_mgr == 'apt' else 'dnf.yml' }}"

- name: Write the configuration
  ansible.builtin.import_tasks: configure.yml

- name: Complete the upgrade with the new configuration
  ansible.builtin.command: dpkg --configure muster
  register: muster_dpkg_configure
  changed_when: true
  until: muster_dpkg_configure is not failed or muster_dpkg_configure | string is not search(muster_dpkg_lock_error)
  retries: "{{ muster_dpkg_lock_retries }}"
  delay: 5
  when: muster_dpkg_status.stdout | default('') == 'half-configured'

- name: Apply the configuration
  ansible.builtin.include_tasks: service.yml
  when: not muster_package_is_missing
