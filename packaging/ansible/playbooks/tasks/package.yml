---
- name: Create a folder for the package
  ansible.builtin.file:
    path: /var/cache/quorate
    state: directory
    mode: "0755"

- name: Copy the package
  ansible.builtin.copy:
    src: "{{ quorate_steps.package }}"
    dest: "/var/cache/quorate/package.{{ quorate_steps.package_kind }}"
    mode: "0644"
  diff: false

# The package neither starts nor restarts the service.
- name: Install the Debian package
  ansible.builtin.apt:
    deb: /var/cache/quorate/package.deb
    allow_downgrade: true
    dpkg_options: force-confold,force-downgrade
  when: quorate_steps.package_kind == 'deb'

# systemd finds programs and units in /usr/local. The server comes last, so that its version shows a complete upgrade.
- name: Unpack the tarball # noqa: command-instead-of-module
  ansible.builtin.command: >-
    tar --extract --gzip --file=/var/cache/quorate/package.tarball --directory=/usr/local --strip-components=1
    --no-same-owner --keep-directory-symlink --wildcards --no-wildcards-match-slash {{ item }}
  loop:
    - "--skip-old-files */etc"
    - "--no-overwrite-dir --exclude=*/bin/quorate */bin */include */lib */share"
    - "*/bin/quorate"
  when: quorate_steps.package_kind == 'tarball'
  changed_when: true

- name: Remove the copy
  ansible.builtin.file:
    path: /var/cache/quorate
    state: absent
