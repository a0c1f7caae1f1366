---
# Before any other change, so that an older folder cannot undo one. See module_utils/quorate/folder_state.py.
- name: Record the state of the cluster's folder
  ansible.builtin.copy:
    content: "{{ quorate_steps.folder_record }}"
    dest: "{{ quorate_files }}/.folder-state.json"
    mode: "0640"
  when: quorate_steps.folder_record | length > 0
  diff: false
