// For plugins that deny requests: an authorizer that learns more about the caller, and ranges of keys.
#pragma once

#include <string>
#include <string_view>

#include "quorate/plugin/auth.h"

namespace quorate::plugin {

// Borrowed for the call, with all that it refers to.
struct CallerInfo {
  uint64_t struct_size = sizeof(CallerInfo);
  const PrincipalInfo* principal = nullptr;  // never null
  // A cluster user's roles, or those that an external user's groups name, whether or not they exist.
  View<ByteView> roles;
  // The client's, also where another member has proxied the call: "10.0.0.7:41822", "[::1]:41822" or
  // "unix:...". Behind a gateway or a load balancer it is theirs. Empty: unknown.
  ByteView address;
};

// An Authorizer that is also told the caller's roles and address, under the same rules. If a plugin offers
// both, only this one is asked.
class CallerAuthorizer {
 public:
  static constexpr const char* kId = "quorate.auth.caller_authorizer/1";
  // [loop, no-block] Any error denies the request.
  virtual Status authorize(const CallerInfo& caller, ByteView method, View<KeyUse> keys) noexcept = 0;

 protected:
  ~CallerAuthorizer() = default;
};

// A set of keys to compare the keys of requests with. It owns its bounds, is compiled into the plugin, and
// never crosses the boundary. [thread-safe, no-block]
class KeyRange {
 public:
  // With the conventions of KeyUse.
  explicit KeyRange(std::string_view key, std::string_view range_end = {}) : key_(key), end_(range_end) {}

  // All keys that begin with `prefix`.
  static KeyRange of_prefix(std::string_view prefix) {
    std::string end(prefix.substr(0, prefix.find_last_not_of('\xff') + 1));
    if (end.empty()) return KeyRange(prefix, kNoEnd);
    end.back() = static_cast<char>(static_cast<unsigned char>(end.back()) + 1);
    return KeyRange(prefix, end);
  }

  // Whether `use` has at least one key of this range. Use it to deny: a request for "/a" up to "/z" touches
  // the prefix "/m/", though neither of its bounds begins with that.
  bool overlaps(const KeyUse& use) const {
    const Bounds mine{key_, end_}, other = bounds_of(use);
    const std::string_view first = mine.key < other.key ? other.key : mine.key;
    return mine.has(first) && other.has(first);
  }

  // Whether every key of `use` is in this range. Use it to confine.
  bool contains(const KeyUse& use) const {
    const Bounds mine{key_, end_}, other = bounds_of(use);
    if (!other.has(other.key)) return true;  // it has no keys
    if (!mine.has(other.key)) return false;
    if (other.is_one_key() || mine.end == kNoEnd) return true;
    return !mine.end.empty() && other.end != kNoEnd && other.end <= mine.end;
  }

 private:
  static constexpr std::string_view kNoEnd{"\0", 1};

  struct Bounds {
    std::string_view key, end;
    bool has(std::string_view k) const {
      return end.empty() ? k == key : k >= key && (end == kNoEnd || k < end);
    }
    bool is_one_key() const {
      return end.empty() || (!key.empty() && end.starts_with(key) && end.substr(key.size()) == kNoEnd);
    }
  };
  static Bounds bounds_of(const KeyUse& use) {
    return {{use.key.chars(), use.key.size}, {use.range_end.chars(), use.range_end.size}};
  }

  std::string key_, end_;
};

}  // namespace quorate::plugin
