quorate_part(storage-leveldb)
quorate_need_header(LEVELDB_INCLUDE leveldb/db.h)
quorate_need_library(LEVELDB_LIBRARY leveldb)
quorate_add_plugin(storage-leveldb SOURCES plugin.cc store.cc compactor.cc host_env.cc tables.cc
                   LIBRARIES ${LEVELDB_LIBRARY})
target_include_directories(storage-leveldb SYSTEM PRIVATE ${LEVELDB_INCLUDE})
