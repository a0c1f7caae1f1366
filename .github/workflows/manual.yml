# Publishes the manual on GitHub Pages. Choose "GitHub Actions" as the source of the repository's Pages, and start it by hand.
name: Manual

on: workflow_dispatch

permissions:
  contents: read

concurrency:
  group: pages

jobs:
  build:
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    container: debian:12
    steps:
      - name: Install what the checkout and the site need
        run: |
          apt-get update
          apt-get install -y --no-install-recommends ca-certificates git mkdocs mkdocs-material python3-pymdownx
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - run: scripts/docs/build-site build/docs-site
      - uses: actions/upload-pages-artifact@v5
        with:
          path: build/docs-site
  publish:
    needs: build
    runs-on: ubuntu-24.04
    permissions:
      pages: write
      id-token: write
    environment: github-pages
    steps:
      - uses: actions/deploy-pages@v5
