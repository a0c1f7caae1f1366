# The compiler and libraries from conda-forge, for a build without root (docs/start/install.md).
name: quorate
channels:
  - conda-forge
  - nodefaults
dependencies:
  - c-compiler
  - cxx-compiler
  - cmake
  - ninja
  - pkg-config
  # the server
  - cereal
  - jemalloc
  - libboost-devel
  - libxcrypt
  - openssl
  - tomlplusplus
  - yaml-cpp
  - zlib
  # its plugins
  - leveldb
  - libnghttp2
  - rocksdb
  # the client library and quoratectl
  - libcurl
  - libgrpc
  - libmicrohttpd
  - libprotobuf
  - libzip
  - nlohmann_json
  - yaml
  - zstd
