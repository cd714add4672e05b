---
- name: Manage the gossip key
  when: muster_gossip_key != ''
  block:
    # Overwriting the key would disconnect the node from its peers.
    - name: Write the gossip key of a new node
      ansible.builtin.copy:
        content: "{{ muster_gossip_key }}\n"
        dest: "{{ muster_gossip_key_file }}"
        force: false
        owner: root
        group: muster
        mode: "0640"
      register: muster_new_key_file
      no_log: true

    - name: Read the installed gossip keys
      ansible.builtin.slurp:
        src: "{{ muster_gossip_key_file }}"
      register: muster_installed_keys
      no_log: true
      when: muster_new_key_file is not changed

    - name: Stop if a key rotation is due
      ansible.builtin.fail:
        msg: >-
          The node has a gossip key other than muster_gossip_key. Correct the variable, or run rotate-key.yml to start or
          complete the rotation.
      when:
        - muster_installed_keys is not skipped
        - muster_installed_keys.content | b64decode | lower | regex_findall('(?m)^ *([0-9a-f]{64})') != [muster_gossip_key | trim | lower]

- name: Write the secrets
  ansible.builtin.copy:
    content: "{{ muster_secrets[item] }}\n"
    dest: /etc/muster/{{ item }}
    owner: root
    group: muster
    mode: "0640"
  loop: "{{ muster_secrets | list }}"
  register: muster_secret_files
  no_log: true

- name: Write muster.toml
  ansible.builtin.template:
    src: muster.toml.j2
    dest: /etc/muster/muster.toml
    owner: root
    group: muster
    mode: "0640"
    backup: true
    validate: muster check-config %s --as /etc/muster/muster.toml
  register: muster_config_file
