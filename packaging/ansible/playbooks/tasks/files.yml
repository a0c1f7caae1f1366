---
# Installs the files of `quorate_batch`, each atomically. The services reload them by themselves.
- name: Install files
  ansible.builtin.copy:
    src: "{{ item.src | default(omit) }}"
    content: "{{ item.content | default(omit) }}"
    dest: "{{ quorate_files }}/{{ item.name }}"
    group: "{{ quorate_unit }}"
    mode: "0640"
  loop: "{{ quorate_batch }}"
  loop_control:
    label: "{{ item.name }}"
  diff: false
