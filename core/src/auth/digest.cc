#include "auth/digest.h"

#include <cstdint>
#include "base/sha1.h"

namespace quorate::auth {

std::string digest_of(std::string_view bytes) { return sha1_of(bytes); }

}  // namespace quorate::auth
