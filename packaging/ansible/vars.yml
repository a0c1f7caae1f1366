---
# What the tasks derive from the operator's variables, which docs/operate/playbooks.md lists.
quorate_is_backup: "{{ inventory_hostname == (quorate_layout.backup or {}).host | default('') }}"
quorate_unit: "{{ 'quorate-backup' if quorate_is_backup | bool else 'quorate' }}"
quorate_files: "/etc/quorate/{{ 'backup' if quorate_is_backup | bool else 'member' }}"
quorate_program: "{{ quorate_variables_checked.program | default('quoratectl') }}"
quorate_seconds: "{{ quorate_timeout | default(600) }}"
quorate_first_start_files:
  environment: /run/quorate-first-start.env
  drop_in: /run/systemd/system/quorate.service.d/first-start.conf
  snapshot: /var/backups/quorate-first-start.db
  founding: /etc/systemd/system/quorate.service.d/founding.conf
