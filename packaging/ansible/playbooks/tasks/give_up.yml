---
# All restored members are stopped, and all have their old data again, before any starts.
- name: Record that the restore cannot be continued # noqa: run-once[task]
  quorate_cluster:
    step: begin_restore
    arguments: {entry: "{{ quorate_result.plan.given_up | combine({'sha256': ''}) }}"}
  run_once: true

- name: Stop
  ansible.builtin.import_tasks: stop.yml

- name: Remove the snapshot, and the variables that would restore it
  ansible.builtin.import_tasks: clean_up.yml
  when: quorate_steps.has_leftovers

- name: Put the old data back
  quorate_move_aside:
    name: "{{ quorate_steps.aside }}"
    put_back: "{{ quorate_steps.put_back }}"
    data_dir: "{{ quorate_steps.environment.ETCD_DATA_DIR }}"
    wal_dir: "{{ quorate_steps.environment.ETCD_WAL_DIR | default('') }}"
  when: quorate_steps.aside | length > 0

- name: Put the old settings back
  ansible.builtin.import_tasks: update.yml
  when: quorate_steps.writes_settings

# The old data may not serve, which was perhaps the reason for the restore. That is for deploy.yml to report.
- name: Forget the restore # noqa: run-once[task]
  quorate_cluster:
    step: forget_restore
  run_once: true

- name: Start
  ansible.builtin.import_tasks: serve.yml
  when: quorate_steps.action == 'start'
