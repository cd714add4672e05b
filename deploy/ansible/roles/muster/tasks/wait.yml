---
# The health gate. It also runs if nothing has changed, so a repeated run stops at a node that an earlier run has broken.
- name: Wait until muster is healthy
  ansible.builtin.command: muster status --wait {{ muster_wait_seconds }}
  changed_when: false
  when: muster_wait_seconds | int > 0
