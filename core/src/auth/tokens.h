// Simple tokens, and the limit on failed logins. Both are local to a member and are lost at a restart.
//
// A login goes through the log, so every member learns the token. The entry holds only its digest.
//
// [loop]
#pragma once

#include <cstdint>
#include <list>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "auth/identity.h"
#include "base/types.h"
#include "quorate/runtime.h"

namespace quorate::auth {

// "<24 random letters>.<index>", where `applied` is what the issuing member had applied.
std::string make_token(Random& random, Index applied);
// That index. None: it is no simple token.
std::optional<Index> index_of_token(std::string_view token);

// The request of an entry of kind kLogin.
std::string encode_login(std::string_view token, const Identity& identity);
bool decode_login(std::string_view bytes, std::string* digest, Identity* identity);

class TokenTable {
 public:
  // Beyond it the token that was unused for longest is dropped, and its client logs in again.
  static constexpr size_t kMaxTokens = 200'000;

  explicit TokenTable(uint64_t ttl_ns) : ttl_ns_(ttl_ns) {}

  // Logins up to this index are replayed from before the start. Their tokens may have expired, and stay
  // invalid.
  void ignore_through(Index index) { ignored_ = index; }
  void add(Index index, const std::string& digest, Identity identity, uint64_t now_ns);
  // Null: unknown or expired. A use extends the life of a cluster user's token. An external user's is not
  // extended, so that the plugin is asked again from time to time.
  std::shared_ptr<const Identity> find(std::string_view token, uint64_t now_ns);
  void clear();

 private:
  struct Token {
    std::string digest;
    std::shared_ptr<const Identity> identity;
    uint64_t since_ns;
  };
  void expire(uint64_t now_ns);

  const uint64_t ttl_ns_;
  Index ignored_;
  std::list<Token> by_age_;  // the oldest first
  std::map<std::string, std::list<Token>::iterator> by_digest_;
};

// Each address may fail kBurst logins at once, and one more every kIntervalNs.
class LoginLimiter {
 public:
  static constexpr uint64_t kBurst = 30;
  static constexpr uint64_t kIntervalNs = 500'000'000;

  bool allows(const std::string& address, uint64_t now_ns) const;
  void on_failure(const std::string& address, uint64_t now_ns);

 private:
  std::map<std::string, uint64_t> forgiven_at_ns_;  // when the address has its whole burst again
};

}  // namespace quorate::auth
