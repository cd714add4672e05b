---
- name: Configure Docker and muster for each other
  ansible.builtin.command: muster docker install {{ muster_setup_options }}
  register: muster_docker_setup
  check_mode: false
  changed_when: muster_docker_setup.rc == 0 and (muster_docker_setup.stdout | from_json).changed

- name: Decide whether the changes justify a restart of Docker
  ansible.builtin.command:
    cmd: >-
      {{ muster_docker_script }} decide --plan={{ muster_docker_setup.stderr | quote }}
      {{ '--package-only' if muster_package is changed and muster_config_file is not changed else '' }}
    stdin: "{{ lookup('ansible.builtin.file', 'docker_restart.py') }}"
  register: muster_docker_decision
  check_mode: false
  changed_when: false

- name: Wait for the daemon, which the Docker setup can restart
  ansible.builtin.import_tasks: wait.yml

- name: Restart Docker if its settings have changed
  ansible.builtin.systemd:
    name: docker
    state: restarted
  register: muster_docker_unit
  when:
    - muster_docker_restart | bool
    - (muster_docker_decision.stdout | from_json).restart or
      ((muster_docker_decision.stdout | from_json).first_setup and (muster_docker_setup.stdout | from_json).restart_docker)

- name: Report that Docker needs a restart
  ansible.builtin.debug:
    msg: Docker's new settings apply only after a restart. Drain the node at a convenient time, and restart Docker.
  when: muster_docker_unit is skipped and (muster_docker_setup.stdout | from_json).restart_docker
