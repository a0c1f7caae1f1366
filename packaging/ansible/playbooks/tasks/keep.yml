---
# Copies the files that the turn changes, for go_back.yml. They may have secrets.
- name: Keep the previous settings
  ansible.builtin.command:
    argv: "{{ ['sh', '-ec', quorate_script, quorate_kept] + quorate_steps.way_back }}"
  vars:
    quorate_script: |
      rm -rf "$0"
      mkdir -m 700 "$0"
      for file; do
        [ ! -e "$file" ] || cp -aL "$file" "$0"
      done
  when: quorate_steps.way_back | length > 0
  changed_when: true
