find_path(LEVELDB_INCLUDE leveldb/db.h REQUIRED)
find_library(LEVELDB_LIBRARY leveldb REQUIRED)
quorate_add_plugin(storage-leveldb SOURCES plugin.cc store.cc compactor.cc host_env.cc LIBRARIES ${LEVELDB_LIBRARY})
target_include_directories(storage-leveldb SYSTEM PRIVATE ${LEVELDB_INCLUDE})
