---
- name: Add the APT repository
  when: muster_package_file == ''
  block:
    - name: Create the directory for repository keys
      ansible.builtin.file:
        path: /etc/apt/keyrings
        state: directory
        mode: "0755"

    - name: Install the repository's key
      ansible.builtin.copy:
        src: "{{ muster_repository_key }}"
        dest: /etc/apt/keyrings/muster.asc
        mode: "0644"
      register: muster_signing_key

    - name: Write the source list
      ansible.builtin.copy:
        content: |
          deb [signed-by=/etc/apt/keyrings/muster.asc] {{ muster_repository_url }}/apt stable main
        dest: /etc/apt/sources.list.d/muster.list
        mode: "0644"
      register: muster_repository

- name: Read the version of the package file
  ansible.builtin.command: dpkg-deb --field {{ muster_package_copy }} Version
  register: muster_file_version
  check_mode: false
  changed_when: false
  when: muster_package_file != '' and not muster_source_is_missing

- name: Read the installed version
  ansible.builtin.command: dpkg-query --show --showformat='${Version} ${db:Status-Status}' muster
  register: muster_installed_version
  check_mode: false
  changed_when: false
  failed_when: false

- name: Install another version
  when:
    - not muster_source_is_missing
    - muster_installed_version.stdout != muster_file_version.stdout | default(muster_version) ~ ' installed'
  block:
    - name: Update the package lists
      ansible.builtin.apt:
        update_cache: true
        update_cache_retries: "{{ 1 if muster_package_file else omit }}"
      register: muster_package_lists
      check_mode: false  # otherwise check mode would not find a new version
      changed_when: false
      # A package file needs the lists only for missing dependencies, and the next task reports those.
      failed_when: muster_package_lists is failed and muster_package_file == ''

    # If this version rejects the installed configuration, the old daemon keeps running and the package stays
    # half-configured. start.yml completes such an upgrade after it has written the configuration.
    - name: Install the package with APT  # noqa: args[module]
      ansible.builtin.apt:
        name: "{{ omit if muster_package_file else 'muster=' ~ muster_version }}"
        deb: "{{ muster_package_copy if muster_package_file else omit }}"
        allow_downgrade: true
      register: muster_package
      until: muster_package is not failed or muster_package | string is not search(muster_dpkg_lock_error)
      retries: "{{ muster_dpkg_lock_retries }}"
      delay: 5
      ignore_errors: true

    - name: Read the package's status
      ansible.builtin.command: dpkg-query --show --showformat='${db:Status-Status}' muster
      register: muster_dpkg_status
      changed_when: false
      failed_when: false

    - name: Stop after any other failure of the installation
      ansible.builtin.fail:
        msg: "Cannot install muster: {{ muster_package.msg }}"
      when: muster_package is failed and muster_dpkg_status.stdout | default('') != 'half-configured'
