---
# What the tasks derive from the operator's variables, which docs/operate/playbooks.md lists.
quorate_is_backup: "{{ inventory_hostname == (quorate_layout.backup or {}).host | default('') }}"
quorate_unit: "{{ 'quorate-backup' if quorate_is_backup | bool else 'quorate' }}"
quorate_files: "/etc/quorate/{{ 'backup' if quorate_is_backup | bool else 'member' }}"
quorate_steps: "{{ quorate_result.plan.steps[inventory_hostname] }}"
quorate_inputs: "{{ ansible_play_hosts | map('extract', hostvars, 'quorate_input') | list }}"
quorate_peer_urls: >-
  {{ quorate_layout.members | selectattr('cluster', 'eq', quorate_steps.cluster)
     | rejectattr('host', 'eq', inventory_hostname) | map(attribute='peer_url') | list }}
quorate_snapshot_notes: "{{ quorate_result.plan.saved | default([]) + quorate_saved.lines | default([]) }}"
quorate_consents: "{{ (quorate_consent | default('') | string).split(',') | select | list }}"
# limits.toml is checked by itself. A running member only warns of an invalid file, but would not start with it.
quorate_limits_change: >-
  {{ {'old': {'limits': quorate_steps.old_limits, 'plugins': '# the defaults'},
      'new': {'limits': lookup('ansible.builtin.file', quorate_steps.limits), 'plugins': '# the defaults'},
      'plugins_file': quorate_files ~ '/plugins.toml'} if quorate_steps.limits else {} }}
# It has the files of `way_back` during a restart.
quorate_kept: "/run/{{ quorate_unit }}-previous"
# A site's inventory may name another user for its own tasks.
ansible_become_user: root
quorate_first_start_files:
  environment: /run/quorate-first-start.env
  drop_in: /run/systemd/system/quorate.service.d/first-start.conf
  snapshot: /var/backups/quorate-first-start.db
  founding: /etc/systemd/system/quorate.service.d/founding.conf
