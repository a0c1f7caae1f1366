// Optional interfaces around the Channel and Filter of auth.h. Each is asked for with query(), is not an
// object of its own, and lives as long as the object that offers it.
//
// How the host drives a Filter:
//   - It uses the first plugin of the [[auth]] list that offers Channel, for https and unixs URLs only. A
//   null
//     Filter is an error there. At the start it makes and drops one Filter for each such listener, to find
//     a missing certificate early.
//   - `alpn` is a comma-separated list of protocols, the preferred one first. `server_name` is the host of
//   the
//     dialled URL, a name or an IP address; it is empty on the server side.
//   - It calls resume() once after secure() on the client side, so that the Filter can speak first.
//   - A Job that a Filter submits to Offload inside one of its methods runs on a handshake thread, and
//   resume()
//     follows the Job's done(). No bytes are read meanwhile, until secured() has been called.
//   - It calls to_wire() only after secured(), and close() once at the end, even while a Job runs.
//   - Bytes given to the sink by a call that fails during the handshake (an alert) are still sent.
#pragma once

#include "quorate/plugin/auth.h"

namespace quorate::plugin {

// Offered by a Channel that reads files, which create() must not do.
class ChannelFiles {
 public:
  static constexpr const char* kId = "quorate.auth.channel_files/1";
  // [serial] Reads the files, once, before the first secure(). An error names the option and ends the start.
  // With `check_only` it must write nothing. May block.
  virtual Status load(bool check_only) noexcept = 0;
  // [serial] How often reload() is to be called; 0: there is nothing to reload.
  virtual uint64_t reload_interval_ns() noexcept = 0;
  // [serial] Reads the files that have changed, or all with `force` (SIGHUP), while the loop goes on calling
  // secure(). The plugin logs a broken file and keeps what it has. May block.
  virtual void reload(bool force) noexcept = 0;

 protected:
  ~ChannelFiles() = default;
};

struct CertificateInfo {
  uint64_t struct_size = sizeof(CertificateInfo);
  ByteView option;  // that names the file: "peer-cert-file", "trusted-ca-file"
  ByteView path;
  ByteView subject;  // "CN=db1,O=Example"
  int64_t not_after_unix_s = 0;
};

class CertificateSink {
 public:
  // `info` and what it refers to live for the call.
  virtual void certificate(const CertificateInfo& info) noexcept = 0;

 protected:
  ~CertificateSink() = default;
};

// Offered by a Channel that has certificates, for metrics.
class Certificates {
 public:
  static constexpr const char* kId = "quorate.auth.certificates/1";
  // [thread-safe, no-block] Gives `sink`, for each certificate file in use, the certificate that expires
  // first.
  virtual void list(CertificateSink* sink) noexcept = 0;

 protected:
  ~Certificates() = default;
};

// Offered by a Filter whose protocol has an end-of-stream message, such as TLS's close_notify.
class FilterEnd {
 public:
  static constexpr const char* kId = "quorate.auth.filter_end/1";
  // [loop] True once that message has arrived. The host then treats the socket as at its end.
  virtual bool has_ended() noexcept = 0;

 protected:
  ~FilterEnd() = default;
};

// Offered by a Filter that the host may move to an I/O thread (--io-threads). Other Filters stay on the loop.
class MovableFilter {
 public:
  static constexpr const char* kId = "quorate.auth.movable_filter/1";
  // [loop] Asked after secured(), before each move. True is a promise that no Job is pending, and that
  // from_wire(), to_wire() and FilterEnd::has_ended() may be called on another thread: one call at a time for
  // this Filter, but beside calls of other Filters. They must then submit no Job, and use no service of the
  // host that belongs to the loop. close() is still called on the loop.
  virtual bool can_move() noexcept = 0;

 protected:
  ~MovableFilter() = default;
};

// A service of the host: DNS, for checking a certificate against the address that presents it.
class HostNameCheck {
 public:
  static constexpr const char* kId = "quorate.host.name-check/1";
  // [thread-safe] Succeeds if one of `names` resolves to the IP address `ip`, or matches its reverse look-up.
  // A name may begin with "*.", which only the reverse look-up can match. Blocks for at most 4 s; call it in
  // a Job. Errors: not_found if no name matches; retryable, with the cause, if a look-up timed out or failed.
  // A look-up that ends late serves the next call.
  virtual Status check_address(ByteView ip, View<ByteView> names) noexcept = 0;

 protected:
  ~HostNameCheck() = default;
};

}  // namespace quorate::plugin
