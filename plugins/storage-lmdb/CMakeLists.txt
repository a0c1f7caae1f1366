find_path(LMDB_INCLUDE lmdb.h REQUIRED)
find_library(LMDB_LIBRARY lmdb REQUIRED)
quorate_add_plugin(storage-lmdb SOURCES plugin.cc database.cc verify.cc LIBRARIES ${LMDB_LIBRARY})
target_include_directories(storage-lmdb SYSTEM PRIVATE ${LMDB_INCLUDE})
