---
- name: Set up the overlay network
  ansible.builtin.command: muster network install {{ muster_setup_options }}
  register: muster_network
  check_mode: false
  changed_when: muster_network.rc == 0 and (muster_network.stdout | from_json).changed
  when:
    - (muster_settings.network | default({}, true)).values() | select('mapping') | list | length > 0
    - not (ansible_check_mode and muster_config_file is changed)

# The template validates only a changed muster.toml. A file in conf.d, a secret or the package may have changed instead.
- name: Validate the installed configuration
  ansible.builtin.command: muster check-config
  changed_when: false

- name: Start the daemon with the new configuration
  block:
    # The daemon keeps its connection to Mesos during a reload, so only a restart lets the health gate test a new password.
    - name: Restart muster if its program or secrets have changed
      ansible.builtin.import_tasks: restart.yml
      vars:
        muster_unit: muster
        muster_unit_files: "{{ ['/usr/bin/muster'] + muster_secrets | map('regex_replace', '^', '/etc/muster/') | list }}"
        muster_unit_changed: "{{ muster_secret_files.changed }}"

    - name: Read the state of the unit
      ansible.builtin.command: systemctl is-active muster  # noqa: command-instead-of-module
      register: muster_unit_state
      check_mode: false
      changed_when: false
      failed_when: false

    # A start would join an attempt that is still failing with the previous configuration.
    - name: Enable and start muster
      ansible.builtin.systemd:
        name: muster
        enabled: true
        state: "{{ 'started' if muster_unit_state.rc == 0 else 'restarted' }}"

    # The daemon compares the files with its running settings, so this also completes an interrupted run.
    - name: Reload the configuration
      ansible.builtin.command: muster reload --json
      register: muster_reload
      changed_when: muster_reload.rc == 0 and (muster_reload.stdout | from_json).changed

    - name: Restart muster for settings that it cannot reload
      ansible.builtin.systemd:
        name: muster
        state: restarted
      when: not ansible_check_mode and (muster_reload.stdout | from_json).restart_pending | length > 0

  rescue:
    - name: Read the daemon's log
      ansible.builtin.command: journalctl --unit muster --lines 20 --no-pager --output cat
      register: muster_log
      check_mode: false
      changed_when: false

    - name: Report why the daemon failed
      ansible.builtin.fail:
        msg: "{{ ['Cannot start or reload muster. Its last log lines are:'] + muster_log.stdout_lines }}"
