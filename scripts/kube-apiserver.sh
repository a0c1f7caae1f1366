# shellcheck shell=bash
# run_with_kube_apiserver NAME [ARGUMENT...]: runs tests/system/kubernetes/NAME.py with the programs of build/release.
# kube-apiserver comes from the PATH, or from conda-forge if micromamba is there.
run_with_kube_apiserver() {
  if ! command -v kube-apiserver >/dev/null; then
    if ! command -v micromamba >/dev/null; then
      echo "$1: Kubernetes skipped; put kube-apiserver or micromamba on the PATH"
      return 0
    fi
    [[ -x build/kubernetes/bin/kube-apiserver ]] ||
      micromamba create -q -y -p "$PWD/build/kubernetes" -c conda-forge kubernetes=1.34 kubernetes-helm
    PATH=$PATH:$PWD/build/kubernetes/bin
  fi
  work=$(mktemp -d -p /var/tmp)
  trap 'rm -rf -- "$work"' EXIT
  if ! no_proxy=127.0.0.1 python3 -Bu "tests/system/kubernetes/$1.py" "$PWD/build/release/bin" "$work" "${@:2}"; then
    tail -n 20 "$work"/*.log >&2
    return 1
  fi
  echo "$1 passed"
}
