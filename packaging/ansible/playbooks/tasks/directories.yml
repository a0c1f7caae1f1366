---
# The unit may write only to /var/lib/quorate and /var/log/quorate.
- name: Create the directories for the data and the log
  ansible.builtin.file:
    path: "{{ item }}"
    state: directory
    owner: quorate
    group: quorate
    mode: "0700"
  loop: "{{ quorate_steps.directories }}"

- name: Let the service write there
  ansible.builtin.blockinfile:
    path: /etc/systemd/system/quorate.service.d/directories.conf
    create: true
    mode: "0644"
    marker: "# {mark} {{ item }}"
    block: |
      [Service]
      ReadWritePaths={{ item | replace('%', '%%') | to_json(ensure_ascii=false) }}
  loop: "{{ quorate_steps.directories }}"
