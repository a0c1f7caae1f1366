# Not find_package(RocksDB): its config asks for the development files of every compressor.
find_path(ROCKSDB_INCLUDE rocksdb/db.h REQUIRED)
find_library(ROCKSDB_LIBRARY rocksdb REQUIRED)
quorate_add_plugin(storage-rocksdb SOURCES plugin.cc store.cc view.cc host_files.cc memtable.cc
                   LIBRARIES ${ROCKSDB_LIBRARY})
target_include_directories(storage-rocksdb SYSTEM PRIVATE ${ROCKSDB_INCLUDE})
