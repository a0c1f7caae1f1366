# The library versions that the storage plugins accept. Each check takes the include directory, and sets `needed` to
# what must be installed instead, or to nothing.

function(quorate_header_version header prefix out)
  set(numbers "")
  foreach(part MAJOR MINOR PATCH)
    file(STRINGS ${header} line REGEX "^#define[ \t]+${prefix}${part}[ \t]")
    string(REGEX MATCH "[0-9]+" number "${line}")
    list(APPEND numbers ${number})
  endforeach()
  list(JOIN numbers "." version)
  set(${out} "${version}" PARENT_SCOPE)
endfunction()

# After a read error at the start of a table, these versions drop the rest of a compaction's input from that level.
# RocksDB's pull request 11782 fixed it.
function(quorate_check_rocksdb include needed)
  quorate_header_version(${include}/rocksdb/version.h ROCKSDB_ version)
  set(${needed} "" PARENT_SCOPE)
  if(version MATCHES "^8\\.([12]\\.[0-9]+|3\\.[0-2]|4\\.[0-3]|5\\.0|6\\.[0-2])$")
    set(${needed} "another RocksDB, such as 8.7 or later (${version} can lose data after a read error)" PARENT_SCOPE)
  endif()
endfunction()

# verify.cc reads version 1 of the file format. The previews of LMDB 1.0, which has another, are numbered from 0.9.90.
function(quorate_check_lmdb include needed)
  quorate_header_version(${include}/lmdb.h MDB_VERSION_ version)
  set(${needed} "" PARENT_SCOPE)
  if(version VERSION_LESS 0.9 OR version VERSION_GREATER_EQUAL 0.9.90)
    set(${needed} "a release of LMDB 0.9 (the plugin does not know the page format of ${version})" PARENT_SCOPE)
  endif()
endfunction()
