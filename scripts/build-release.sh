# shellcheck shell=bash
# Call these from the root of the repository.

# shellcheck disable=SC2034 # for the scripts that source this file
last_release=1638aeb # 0.10.0

# check_out COMMIT: puts the sources of that commit into build/COMMIT.
check_out() {
  local commit=$1 source_dir=build/$1
  if [[ ! -d $source_dir ]]; then
    if ! git cat-file -e "$commit^{commit}" 2>/dev/null; then
      echo "build-release: this checkout lacks commit $commit: run 'git fetch --unshallow'" >&2
      return 1
    fi
    # A clone, so that `quorate --version` names the release's commit and not this tree's. The host loads no plugin
    # from a folder that others may write to.
    rm -rf "$source_dir.part" &&
      git clone --quiet --no-checkout . "$source_dir.part" &&
      git -C "$source_dir.part" checkout --quiet --detach "$commit" &&
      chmod -R go-w "$source_dir.part" &&
      mv "$source_dir.part" "$source_dir" || return
  fi
}

# build_release COMMIT [TARGET...]: builds the server and plugins of that commit, and any further targets, in
# build/COMMIT/build/release. QUORATE_JOBS limits the parallel jobs.
build_release() {
  local source_dir=build/$1
  check_out "$1" || return
  cmake -S "$source_dir" --preset release -D QUORATE_TESTS=OFF >/dev/null || return
  cmake --build "$source_dir/build/release" -j "${QUORATE_JOBS:-$(nproc)}" --target quorate_node "${@:2}" >/dev/null
}
