# The manual's web site. build-site collects the pages, and runs MkDocs with this file.
site_name: !ENV QUORATE_DOCS_NAME
docs_dir: !ENV QUORATE_DOCS_PAGES
use_directory_urls: false

theme:
  name: material
  custom_dir: theme
  font: false  # the theme's fonts come from another host
  icon:
    logo: material/database
  # toc.integrate puts a page's headings into the left column, which leaves the width to code and tables.
  features: [navigation.tabs, navigation.top, toc.integrate, content.code.copy]
  palette:
    - media: "(prefers-color-scheme: light)"
      scheme: default
      toggle: {icon: material/weather-night, name: Switch to the dark theme}
    - media: "(prefers-color-scheme: dark)"
      scheme: slate
      toggle: {icon: material/weather-sunny, name: Switch to the light theme}

extra:
  generator: false

plugins:
  - search:
      separator: '[\s\-,.:;!?=/()\[\]{}"`*]+'

markdown_extensions:
  - sane_lists
  - tables
  - pymdownx.highlight
  - pymdownx.superfences
  - pymdownx.tasklist:
      custom_checkbox: true
  - toc:
      permalink: true
      # The same anchors as on GitHub.
      slugify: !!python/object/apply:pymdownx.slugs.slugify {kwds: {case: lower}}

nav:
  - Start:
      - Overview: README.md
      - All pages: docs/README.md
      - docs/start/tutorial.md
      - docs/start/concepts.md
      - docs/start/install.md
      - docs/start/containers.md
      - docs/start/from-etcd.md
      - docs/start/migrating.md
      - CHANGELOG.md
  - Operate:
      - docs/operate/checklist.md
      - docs/operate/playbooks.md
      - Set up:
          - docs/operate/sizing.md
          - docs/operate/backends.md
          - docs/operate/operations.md
          - docs/operate/clusters.md
          - packaging/README.md
      - Use Kubernetes:
          - docs/operate/kubernetes.md
          - docs/operate/kubeadm.md
      - Secure:
          - docs/operate/tls.md
          - docs/operate/certificates.md
          - docs/operate/security.md
          - docs/operate/roles.md
          - docs/operate/access-in-git.md
          - docs/operate/tenants.md
          - docs/operate/audit.md
          - docs/operate/single-sign-on.md
      - Change:
          - docs/operate/upgrading.md
          - docs/operate/members.md
          - docs/operate/keys-in-git.md
      - Protect and restore:
          - docs/operate/backup.md
          - docs/operate/continuous-backup.md
          - docs/operate/standby.md
          - docs/operate/restore-keys.md
          - docs/operate/restore.md
      - Observe:
          - docs/operate/monitoring.md
          - docs/operate/console.md
          - docs/operate/slow-requests.md
          - docs/operate/load.md
      - Repair:
          - docs/operate/runbooks.md
          - docs/operate/client-errors.md
          - docs/operate/troubleshooting.md
          - docs/operate/damaged-data.md
          - docs/operate/recovery.md
  - Recipes:
      - docs/recipes/README.md
      - docs/recipes/service-discovery.md
      - docs/recipes/configuration.md
      - docs/recipes/lock.md
      - docs/recipes/election.md
      - docs/recipes/queue.md
  - Develop:
      - docs/develop/languages.md
      - docs/develop/client.md
      - docs/develop/plugin-guide.md
      - docs/develop/auth-plugins.md
      - docs/develop/raft-library.md
      - docs/develop/how-tested.md
      - docs/develop/testing.md
      - docs/develop/simulator.md
      - docs/develop/robustness.md
      - docs/develop/benchmark.md
      - CONTRIBUTING.md
      - SECURITY.md
  - Reference:
      - Programs:
          - docs/reference/flags.md
          - docs/reference/server.md
          - docs/reference/plugins-toml.md
          - docs/reference/quoratectl.md
          - docs/reference/commands.md
          - docs/reference/findings.md
          - docs/reference/helm.md
          - docs/reference/console.md
          - docs/reference/plugin-duties.md
      - APIs:
          - docs/reference/compatibility.md
          - docs/reference/http.md
          - docs/reference/v2.md
          - docs/reference/metrics.md
      - Exact rules:
          - docs/reference/auth.md
          - docs/reference/backup.md
          - docs/reference/standby.md
          - docs/reference/load.md
          - docs/reference/failures.md
      - Numbers:
          - docs/reference/performance.md
          - docs/reference/limits.md
          - docs/reference/resources.md
  - Plugins:
      - plugins/storage-rocksdb/README.md
      - plugins/storage-lmdb/README.md
      - plugins/storage-leveldb/README.md
      - plugins/storage-memory/README.md
      - plugins/transport-grpc/README.md
      - plugins/transport-http/README.md
      - plugins/transport-tcp/README.md
      - plugins/auth-tls/README.md
      - plugins/auth-jwt/README.md
      - plugins/auth-ldap/README.md
      - plugins/auth-oidc/README.md
  - Internals:
      - docs/architecture.md
      - docs/formats.md
      - docs/adr/README.md
