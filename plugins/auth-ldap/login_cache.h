// Recent successful logins. An entry holds a salted PBKDF2 hash of the password, never the password.
//
// [thread-safe]
#pragma once

#include <openssl/crypto.h>
#include <openssl/evp.h>
#include <openssl/rand.h>

#include <array>
#include <mutex>
#include <optional>

#include "directory.h"

namespace quorate::ldap {

class LoginCache {
 public:
  static constexpr size_t kMaxEntries = 4096;

  std::optional<User> find(const std::string& name, std::string_view password, uint64_t now_ns) {
    std::unique_lock lock(mutex_);
    const auto found = entries_.find(name);
    if (found == entries_.end() || found->second.expires_ns <= now_ns) return std::nullopt;
    const Entry entry = found->second;
    lock.unlock();
    Bytes hash{};
    if (!derive(password, entry.salt, &hash) ||
        CRYPTO_memcmp(hash.data(), entry.hash.data(), hash.size()) != 0)
      return std::nullopt;
    return entry.user;
  }

  // Does nothing if the cache is full of entries that have not expired.
  void insert(const std::string& name, std::string_view password, const User& user, uint64_t now_ns,
              uint64_t expires_ns) {
    Entry entry{.user = user, .expires_ns = expires_ns};
    if (RAND_bytes(entry.salt.data(), sizeof entry.salt) != 1 || !derive(password, entry.salt, &entry.hash))
      return;
    const std::lock_guard lock(mutex_);
    std::erase_if(entries_, [now_ns](const auto& old) { return old.second.expires_ns <= now_ns; });
    if (entries_.size() < kMaxEntries || entries_.contains(name)) entries_[name] = std::move(entry);
  }

 private:
  using Bytes = std::array<uint8_t, 32>;
  struct Entry {
    User user;
    uint64_t expires_ns = 0;
    Bytes salt{}, hash{};
  };

  static bool derive(std::string_view password, const Bytes& salt, Bytes* hash) {
    constexpr int kIterations = 4096;  // a hit must stay cheaper than asking the directory
    return PKCS5_PBKDF2_HMAC(password.data(), static_cast<int>(password.size()), salt.data(), sizeof salt,
                             kIterations, EVP_sha256(), sizeof *hash, hash->data()) == 1;
  }

  std::mutex mutex_;
  std::map<std::string, Entry> entries_;  // by the name as it was typed
};

}  // namespace quorate::ldap
