// The core's SHA-256 interface, implemented by OpenSSL.
#pragma once

#include "quorate/sha256.h"

namespace quorate::host {

// [thread-safe] Throws std::bad_alloc.
std::unique_ptr<quorate::Sha256> new_sha256();

}  // namespace quorate::host
