// Decompresses gRPC messages that were sent with `grpc-encoding: gzip`.
#pragma once

#include <cstdint>

#include "quorate/plugin/base.h"

namespace quorate::grpc {

// The decompressed size that the gzip trailer declares (RFC 1952, ISIZE); 0 if there is no trailer.
uint64_t declared_size(plugin::ByteView compressed);

// Decompresses one gzip member into exactly declared_size() bytes. The caller checks that size first: no more
// is allocated or produced, whatever the data says. Returns null, or what is wrong with the data.
const char* gunzip(plugin::ByteView compressed, plugin::Buffer* out);

}  // namespace quorate::grpc
