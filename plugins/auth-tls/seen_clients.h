// The certificates that clients have presented, kept to report those that need renewal. [thread-safe]
//
// One is kept while it has a connection, and for 25 hours more, which covers a daily job. It is forgotten
// sooner if it is revoked, or if its user presents one that ends later.
#pragma once

#include <map>

#include "lifetime.h"
#include "policy.h"
#include "quorate/plugin/auth_channel_health.h"

namespace quorate::tls {

class SeenClients {
 public:
  // Beyond this, those that end last are forgotten.
  static constexpr size_t kMaxCertificates = 1024;
  static constexpr size_t kMaxUserBytes = 256;

  // To be held for as long as the connection is open.
  using Hold = std::shared_ptr<const void>;

  // After a client's handshake under `policy`. An empty `user` is replaced by the certificate's subject.
  Hold add(std::string user, const Handshake& handshake, const Policy& policy);
  // Sets the time, and forgets what is out of date. Call it before add(), and then regularly.
  void update(const std::shared_ptr<const Policy>& policy, int64_t now_s);
  void report(plugin::ChannelHealthSink* sink) const;

 private:
  struct Entry {
    std::string key_id, serial;
    x509::Certificate anchor;
    Lifetime below_anchor, lifetime;
    int64_t used_s = 0;
    bool is_replaced = false;
    Hold hold = std::make_shared<char>();

    bool is_connected() const { return hold.use_count() > 1; }
    void set_lifetime(const Policy& policy);
  };
  bool is_outdated(const Entry& entry) const;

  mutable std::mutex mutex_;                   // guards the rest
  std::multimap<std::string, Entry> entries_;  // by user
  std::shared_ptr<const Policy> policy_;       // of the last update()
  int64_t now_s_ = 0;
};

}  // namespace quorate::tls
