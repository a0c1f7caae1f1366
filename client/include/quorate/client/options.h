// Settings of a client, and of one call.
#pragma once

#include <chrono>
#include <cstddef>
#include <optional>
#include <stop_token>
#include <string>
#include <vector>

namespace quorate::client {

using Duration = std::chrono::milliseconds;

// As a timeout: wait without limit.
inline constexpr Duration kNoTimeout = Duration::max();

// Paths of PEM files. They are read again for new connections; while they are unusable, the last good ones
// stay.
struct TlsOptions {
  std::string ca_file{};    // empty: the system's authorities
  std::string cert_file{};  // the client's certificate; needs key_file
  std::string key_file{};
  std::string server_name{};          // expected in the server's certificate; empty: the endpoint's host
  bool insecure_skip_verify = false;  // accept any server certificate
  bool enabled = false;               // TLS for endpoints without a scheme, even if nothing above is set
};

struct Options {
  // host:port, http://host:port, https://host:port, unix:PATH, unix://PATH, unixs:PATH or unixs://PATH.
  // https and unixs use TLS and http does not. The other forms use it if any of `tls` is set.
  std::vector<std::string> endpoints{};
  // How long an endpoint may take to accept a connection.
  Duration dial_timeout = std::chrono::seconds(2);
  // The default limit of a call, including connecting, login and retries.
  Duration request_timeout = std::chrono::seconds(10);
  // During a call or stream, a connection is pinged after keepalive_time (zero: never), and closed if there
  // is no reply within keepalive_timeout. Servers refuse more than one ping in 5 s by default.
  Duration keepalive_time = std::chrono::seconds(10);
  Duration keepalive_timeout = std::chrono::seconds(5);
  TlsOptions tls{};
  // The client logs in with these on its first call, and again whenever its token is refused.
  std::string user{};
  std::string password{};
  // A token that was obtained elsewhere, instead of user and password.
  std::string token{};
  // The largest message in bytes. Zero: 2 GiB.
  size_t max_send_bytes = 0;
  size_t max_receive_bytes = 0;
  // In place of `password`: a file that is read for each login. A line end or byte order mark is dropped.
  std::string password_file{};
};

struct CallOptions {
  // Unset: Options::request_timeout for a call. Streams, watches and waits for a lock or an election have no
  // limit unless this is set.
  std::optional<Duration> timeout{};
  // A stop request, from any thread, ends the call with kCanceled.
  std::stop_token stop{};
  // Use only this endpoint, which need not be one of Options::endpoints. Empty: any of those.
  std::string endpoint{};
  // A member without a leader refuses the call, or ends the stream, instead of waiting. Unset: true for what
  // needs a leader anyway (writes, linearizable reads, watches, leases), else false.
  std::optional<bool> require_leader{};
};

}  // namespace quorate::client
