---
- name: Keep founders that lose their data from forming a second cluster
  ansible.builtin.lineinfile:
    path: /etc/default/quorate
    regexp: '^\s*ETCD_INITIAL_CLUSTER_STATE\s*='
    line: ETCD_INITIAL_CLUSTER_STATE=existing
    create: true
    mode: "0600"
  diff: false
