# shellcheck shell=bash
# For soak steps to source: puts Go 1.26 or later on the PATH, from conda-forge if need be, or ends the step as skipped.
export GOTOOLCHAIN=local CGO_ENABLED=0
if [[ ! $(go version 2>&1) =~ go1\.([0-9]+) ]] || ((BASH_REMATCH[1] < 26)); then
  if ! command -v micromamba >/dev/null; then
    echo "${0##*/}: skipped; put Go 1.26 or micromamba on the PATH"
    exit 77
  fi
  [[ -x build/go/bin/go ]] || micromamba create -q -y -p "$PWD/build/go" -c conda-forge 'go-nocgo>=1.26'
  PATH=$PWD/build/go/bin:$PATH
fi
