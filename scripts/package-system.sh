# shellcheck shell=bash
# For the scripts that make packages: the libraries and licences of the system that the programs were
# built against. The caller sets `arch` (Debian's name) and `sysroot` (empty for this system, or from scripts/sysroot).

triplet=$(dpkg-architecture -A "${arch:?}" -q DEB_TARGET_MULTIARCH)
: "${sysroot?}"

query() { dpkg-query --admindir="$sysroot/var/lib/dpkg" "$@"; }

# find_library NAME: its path.
find_library() {
  local folder
  for folder in "usr/lib/$triplet" "lib/$triplet" usr/lib; do
    [[ ! -e $sysroot/$folder/$1 ]] || { echo "$sysroot/$folder/$1" && return; }
  done
  echo "package: $1 is not in $sysroot/usr/lib/$triplet" >&2
  return 1
}

# The tools load these at their first use (tools/common/lazy_library.h), so no program's header lists them.
lazy_libraries=(libcurl.so.4 libmicrohttpd.so.12)

# libraries_of FILE...: the paths of the shared libraries that these load, directly or not, and of the lazy ones. ldd
# would have to run the files.
libraries_of() {
  local -A seen=()
  local files=("$@") name
  while ((${#files[@]})); do
    local names
    names=$(LC_ALL=C readelf -d "${files[@]}" | sed -n 's/.*(NEEDED).*\[\(.*\)\]$/\1/p')
    names+=" ${lazy_libraries[*]}"
    files=()
    for name in $names; do
      [[ -z ${seen[$name]:-} ]] || continue
      seen[$name]=$(find_library "$name") || return
      files+=("${seen[$name]}")
      echo "${seen[$name]}"
    done
  done
}

# packages_of FILE...: the packages that own these files, each once.
packages_of() {
  local file
  # A package lists a file with or without /usr. `dpkg-query -S` is slow with patterns.
  for file; do
    file=$(realpath -- "$file")
    file=${file#"$sysroot"}
    grep -lxF -e "$sysroot${file#/usr}" -e "$sysroot/usr${file#/usr}" "$sysroot"/var/lib/dpkg/info/*.list ||
      { echo "package: no package has $file" >&2 && exit 1; }
  done | sed -E 's,.*/,,; s/(:.*)?\.list$//' | sort -u
}

# The packages whose code is compiled into the programs, from static libraries or from headers.
embedded_packages() {
  packages_of "$sysroot/usr/lib/$triplet"/lib{crypto,crypt,z,yaml-cpp,boost_program_options}.a \
    "$sysroot/usr/lib/$triplet"/lib{grpc++,grpc,protobuf,re2,absl_base}.a \
    "$sysroot"/usr/include/{toml++/toml.h,cereal/cereal.hpp,nlohmann/json.hpp}
}

# copy_licenses FOLDER PACKAGE...: with the common licence texts, to which Debian's copyright files refer.
copy_licenses() {
  local package
  mkdir -p "$1"
  for package in "${@:2}"; do
    cp "$sysroot/usr/share/doc/$package/copyright" "$1/$package" ||
      echo "package: this system keeps no licence text of $package; add it before you distribute the result" >&2
  done
  cp -R /usr/share/common-licenses "$1/"
}
