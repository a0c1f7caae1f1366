// SHA-256, which ends an etcd snapshot. Core links no cryptography, so its caller supplies the
// implementation.
#pragma once

#include <memory>
#include <string>
#include <string_view>

namespace quorate {

// One hash computation. [serial], may change threads.
class Sha256 {
 public:
  static constexpr size_t kBytes = 32;
  virtual ~Sha256() = default;
  virtual void add(std::string_view bytes) = 0;
  // The kBytes of the digest. The last call.
  virtual std::string finish() = 0;
};

using NewSha256 = std::unique_ptr<Sha256> (*)();  // [thread-safe]

}  // namespace quorate
