---
# Ends the run with `quorate_cause`. No `always` around a play can release the locks instead: with that, ansible-core
# 2.14 lets the other hosts go on after one has failed.
- name: Release the locks
  quorate_lock:
    state: absent
  delegate_to: "{{ item }}"
  loop: "{{ groups.quorate }}"
  when: hostvars[item].quorate_input.has_lock | default(false)
  failed_when: false

- name: Stop the run
  ansible.builtin.fail:
    msg: "{{ ([quorate_cause] + quorate_snapshot_notes | reject('in', quorate_cause) | list) | join('\n') }}"
