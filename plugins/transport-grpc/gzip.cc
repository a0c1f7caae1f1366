#include "gzip.h"

#define ZLIB_CONST
#include <zlib.h>

namespace quorate::grpc {

uint64_t declared_size(plugin::ByteView compressed) {
  constexpr uint64_t kHeaderAndTrailer = 18;
  if (compressed.size < kHeaderAndTrailer) return 0;
  const uint8_t* last = compressed.data + compressed.size - 4;
  return uint64_t{last[0]} | uint64_t{last[1]} << 8 | uint64_t{last[2]} << 16 | uint64_t{last[3]} << 24;
}

const char* gunzip(plugin::ByteView compressed, plugin::Buffer* out) {
  constexpr uint64_t kMaxRatio = 1032;  // of the deflate format
  constexpr int kGzipOnly = 16 + MAX_WBITS;
  constexpr const char* kWrongSize = "the data does not have the size that its trailer declares";
  const uint64_t size = declared_size(compressed);
  if (size > compressed.size * kMaxRatio) return kWrongSize;
  uint8_t* fill = nullptr;
  *out = plugin::Buffer::allocate(size, &fill);
  z_stream stream{};
  if (inflateInit2(&stream, kGzipOnly) != Z_OK) return "out of memory";
  stream.next_in = compressed.data;
  stream.avail_in = static_cast<uInt>(compressed.size);
  stream.next_out = fill;
  stream.avail_out = static_cast<uInt>(size);
  const int result = inflate(&stream, Z_FINISH);
  const char* error = stream.msg;  // static text
  const bool is_exact = result == Z_STREAM_END && stream.avail_in == 0 && stream.avail_out == 0;
  inflateEnd(&stream);
  if (is_exact) return nullptr;
  return error != nullptr ? error : kWrongSize;
}

}  // namespace quorate::grpc
