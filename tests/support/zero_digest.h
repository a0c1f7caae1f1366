// Lets a node stream backups without OpenSSL. Their digest is not valid.
#pragma once

#include <memory>

#include "quorate/sha256.h"

namespace quorate::test {

inline std::unique_ptr<Sha256> new_zero_digest() {
  struct ZeroDigest final : Sha256 {
    void add(std::string_view) override {}
    std::string finish() override { return std::string(kBytes, 0); }
  };
  return std::make_unique<ZeroDigest>();
}

}  // namespace quorate::test
