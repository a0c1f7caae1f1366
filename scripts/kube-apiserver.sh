# shellcheck shell=bash
# find_kubernetes_program NAME: takes it from the PATH, or from conda-forge if micromamba is there.
# Otherwise it ends the step as skipped.
find_kubernetes_program() {
  ! command -v "$1" >/dev/null || return 0
  if ! command -v micromamba >/dev/null; then
    echo "Kubernetes skipped; put $1 or micromamba on the PATH"
    exit 77
  fi
  [[ -x build/kubernetes/bin/$1 ]] ||
    micromamba create -q -y -p "$PWD/build/kubernetes" -c conda-forge kubernetes=1.34 kubernetes-helm || exit
  PATH=$PATH:$PWD/build/kubernetes/bin
}

# run_with_kube_apiserver NAME [ARGUMENT...]: runs tests/system/kubernetes/NAME.py with the programs of build/release.
run_with_kube_apiserver() {
  find_kubernetes_program kube-apiserver
  work=$(mktemp -d -p /var/tmp)
  trap 'rm -rf -- "$work"' EXIT
  if ! no_proxy=127.0.0.1 python3 -Bu "tests/system/kubernetes/$1.py" "$PWD/build/release/bin" "$work" "${@:2}"; then
    tail -n 20 "$work"/*.log >&2
    return 1
  fi
  echo "$1 passed"
}
