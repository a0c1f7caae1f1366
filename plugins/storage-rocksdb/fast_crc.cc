// Debian builds RocksDB without the processor's CRC instruction, so that blob files, whose checksum is always
// CRC-32C, are written and read at 1 GB/s. The library calls its CRC through the dynamic linker, which finds
// this definition first (exports.map). A RocksDB that does not is merely slower.
#include <cstddef>
#include <cstdint>

#include "quorate/plugin/crc32c.h"

namespace rocksdb::crc32c {

[[gnu::visibility("default")]] uint32_t Extend(uint32_t crc, const char* data, size_t size);  // NOLINT

uint32_t Extend(uint32_t crc, const char* data, size_t size) {  // NOLINT: RocksDB's name
  return quorate::plugin::crc32c(data, size, crc);
}

}  // namespace rocksdb::crc32c
