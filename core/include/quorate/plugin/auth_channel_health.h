// Lets a Channel report what is going to fail: at the next connection, the next start, or an expiry. The host
// turns it into metrics.
#pragma once

#include "quorate/plugin/auth.h"

namespace quorate::plugin {

enum class FileProblem : uint32_t {
  kNone = 0,
  kNotLoaded = 1,  // the file is broken, and its previous contents are in use
  kRejected = 2,   // a member with the same settings would refuse this certificate
  kWrongHost = 3,  // the certificate is valid for none of the advertised hosts
};

// The arguments live for the call. `option` names a file, as in CertificateInfo. A `key_id` is a short digest
// of a public key, the same on every member. All but `user` is shown without a login.
class ChannelHealthSink {
 public:
  // Once for each file in use, or pair of certificate and key.
  virtual void file(ByteView option, ByteView path, FileProblem problem) noexcept = 0;
  // When a file of certificates is due for renewal, and when it stops working.
  virtual void expiry(ByteView option, ByteView path, int64_t due_unix_s, int64_t end_unix_s) noexcept = 0;
  // `digest` depends only on the set of serial numbers.
  virtual void revocations(ByteView option, uint64_t count, ByteView digest) noexcept = 0;
  // Each key that this member trusts to vouch for peers, once. Give all of them or none.
  virtual void peer_authority(ByteView key_id) noexcept = 0;
  // Each key by which a peer could trust the certificate of `option`, once. Give all of them or none.
  virtual void peer_issuer(ByteView option, ByteView key_id) noexcept = 0;
  // A client's certificate that is due for renewal. The most urgent come first, because the host keeps few.
  virtual void due_client(ByteView user, ByteView key_id, int64_t end_unix_s, bool is_connected) noexcept = 0;
  // One that is not due, and may replace one that another member reports as due. The newest come first.
  virtual void renewed_client(ByteView key_id) noexcept = 0;

 protected:
  ~ChannelHealthSink() = default;
};

// Offered by a Channel through query(), and lives as long as it.
class ChannelHealth {
 public:
  static constexpr const char* kId = "quorate.auth.channel_health/1";
  // [serial] Before ChannelFiles::load(), for each name or IP address in the member's advertised TLS URLs.
  virtual void add_host(ListenerRole role, ByteView host) noexcept = 0;
  // [thread-safe, no-block]
  virtual void report(ChannelHealthSink* sink) noexcept = 0;

 protected:
  ~ChannelHealth() = default;
};

}  // namespace quorate::plugin
