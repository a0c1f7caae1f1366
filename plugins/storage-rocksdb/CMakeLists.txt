quorate_part(storage-rocksdb DEFAULT)
# Not find_package(RocksDB): its config asks for the development files of every compressor.
quorate_need_header(ROCKSDB_INCLUDE rocksdb/db.h)
quorate_need_library(ROCKSDB_LIBRARY rocksdb)
quorate_check_rocksdb(${ROCKSDB_INCLUDE} needed)
quorate_need("${needed}" NOT needed)
quorate_add_plugin(storage-rocksdb SOURCES plugin.cc store.cc view.cc compactor.cc host_files.cc memtable.cc fast_crc.cc
                   background_writer.cc level0_tables.cc table_loader.cc compact_range.cc LIBRARIES ${ROCKSDB_LIBRARY})
target_include_directories(storage-rocksdb SYSTEM PRIVATE ${ROCKSDB_INCLUDE})
# Up to two more symbols than other plugins: see fast_crc.cc and compact_range.cc.
get_target_property(link_options storage-rocksdb LINK_OPTIONS)
list(TRANSFORM link_options REPLACE "--version-script=.*" "--version-script=${CMAKE_CURRENT_SOURCE_DIR}/exports.map")
set_target_properties(storage-rocksdb PROPERTIES LINK_OPTIONS "${link_options}")
