// Simple tokens. They are local to a member and are lost at a restart.
//
// A login goes through the log, so every member learns the token. The entry holds only its digest, and no
// time, since clocks may differ. A member that applies it late dates the token from when it last knew that it
// had applied all committed entries, so that a token does not become valid again there.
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

// The request of an entry of kind kLogin. `password_hash` is ignored for an external user.
std::string encode_login(std::string_view token, const Principal& principal,
                         const std::string& password_hash);
bool decode_login(std::string_view bytes, std::string* digest, Identity* identity);

class TokenTable {
 public:
  // Beyond it the token that was unused for longest is dropped, and its client logs in again.
  static constexpr size_t kMaxTokens = 200'000;

  explicit TokenTable(uint64_t ttl_ns) : ttl_ns_(ttl_ns) {}

  // Every entry that was committed before `at_ns` is applied. Logins before the first confirmation are of
  // unknown age, and are ignored.
  void confirm(uint64_t at_ns);
  bool needs_confirmation(uint64_t now_ns) const;
  void add(const std::string& digest, Identity identity, uint64_t now_ns);
  // For a login that only this member knows, and whose time is therefore certain.
  void add_local(std::string_view token, Principal principal, uint64_t now_ns);
  // Null: unknown or expired. A use extends the lifetime of a cluster user's token. An external user's is not
  // extended, so that the plugin is asked again from time to time.
  std::shared_ptr<const Identity> find(std::string_view token, uint64_t now_ns);
  void clear();

 private:
  struct Token {
    std::string digest;
    std::shared_ptr<const Identity> identity;
    uint64_t since_ns;
  };
  uint64_t confirm_interval_ns() const;
  void insert(Token token, uint64_t now_ns);
  void expire(uint64_t now_ns);

  const uint64_t ttl_ns_;
  std::optional<uint64_t> current_at_ns_;
  std::list<Token> by_age_;  // the oldest first
  std::map<std::string, std::list<Token>::iterator> by_digest_;
};

}  // namespace quorate::auth
