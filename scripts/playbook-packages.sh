# shellcheck shell=bash
# Sourced by the soak steps that run the playbooks. Sets `packages` to a folder with all that their machines need.
#
#   QUORATE_PACKAGES   keeps that folder for the next run
#   QUORATE_ANSIBLE    debian or newest; by default the runs alternate
#   QUORATE_PLAYBOOKS  a folder of playbooks to use in place of the package's
scripts/in-namespaces --check || exit 77
scripts/install-deps ansible-core openssh-client libwrap0 libpam-modules python3-apt python3-pip adduser
# shellcheck source=scripts/build-release.sh
source scripts/build-release.sh

packages=${QUORATE_PACKAGES:-$(mktemp -d "${QUORATE_TEST_DIR:-/var/tmp}/quorate-packages.XXXXXX")}
[[ -n ${QUORATE_PACKAGES:-} ]] || trap 'rm -rf -- "$packages"' EXIT
[[ -d $packages/new ]] || scripts/package "${QUORATE_BUILD:-build/release}" "$packages/new"
if [[ ! -d $packages/old ]]; then
  build_release "$last_release" all
  "build/$last_release/scripts/package" "build/$last_release/build/release" "$packages/old"
fi
# Only the machines get sshd. Installing its package would start it here.
[[ -d $packages/sshd ]] || (cd -- "$packages" && apt-get download -qq openssh-server openssh-sftp-server &&
  for deb in openssh-*.deb; do dpkg-deb --extract "$deb" sshd; done)
[[ -d $packages/sudo ]] || (cd -- "$packages" && apt-get download -qq sudo && dpkg-deb --extract sudo_*.deb sudo)
[[ -d $packages/ansible ]] || /usr/bin/python3 -m pip install --quiet --target "$packages/ansible" ansible-core
