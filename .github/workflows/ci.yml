name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: true

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 150
    container:
      image: debian:12
      # Tests mount file systems and make network namespaces. The init process reaps the members that they kill.
      options: --privileged --init
    env:
      XDG_CACHE_HOME: /var/cache/ci
      CCACHE_MAXSIZE: 1G
    steps:
      - name: Install what the checkout and the cache need
        run: apt-get update && apt-get install -y --no-install-recommends ca-certificates git zstd
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0
          persist-credentials: false
      - name: Restore the caches of the compiler and the linter
        id: cache
        uses: actions/cache/restore@v6
        with:
          path: /var/cache/ci
          key: debian-12-${{ github.sha }}
          restore-keys: debian-12-
      # The host loads no plugin from below a folder of another user, and the workspace belongs to the runner.
      - name: Build, test and lint
        run: |
          umask 022
          cp -r "$GITHUB_WORKSPACE" /src
          /src/.ci/run
      - name: Save the caches
        if: ${{ !cancelled() && steps.cache.outputs.cache-hit != 'true' }}
        uses: actions/cache/save@v6
        with:
          path: /var/cache/ci
          key: ${{ steps.cache.outputs.cache-primary-key }}
