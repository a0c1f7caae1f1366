// One TLS connection to a directory server, with a deadline for all that is done on it.
//
// libldap's own timeouts cover neither the TLS handshake nor a message that arrives in part. So this class
// opens the socket itself, and puts a layer under libldap that waits only until the deadline.
#pragma once

#include <ldap.h>
#include <netdb.h>

#include <chrono>
#include <memory>

#include "options.h"

namespace quorate::ldap {

using Deadline = std::chrono::steady_clock::time_point;

// Checks the filters without connecting. Also initialises libldap, so call it first, on one thread.
plugin::Status check_filters(const Options& options);

// libldap's form of ca-file, cert-file and key-file. Connections on any thread may share one.
using TlsContext = std::shared_ptr<void>;
// Reads the files. With GnuTLS, libldap leaks a copy of cert-file and key-file in each call.
plugin::Status make_tls_context(const Options& options, TlsContext* out);

// Every method blocks. An `int` is an LDAP result code. Use it on one thread.
class Connection {
 public:
  explicit Connection(Deadline deadline) : deadline_(deadline) {}
  ~Connection();
  Connection(const Connection&) = delete;
  Connection& operator=(const Connection&) = delete;

  // Connects, and verifies the server's certificate. After an error no other method may be called.
  plugin::Status open(const Server& server, const addrinfo* addresses, const TlsContext& tls);
  // A simple bind. An empty password is refused without being sent.
  int bind(const std::string& dn, std::string_view password);
  // Sends a search for at most two entries. Several may be outstanding.
  int start_search(const std::string& base, int scope, const std::string& filter, int* id);
  // Waits for that search, and adds the DNs that it found to `found`.
  int finish_search(int id, std::vector<std::string>* found);
  // The error for a `result` with which `step` failed.
  plugin::Status failure(const std::string& step, int result) const;

 private:
  static Sockbuf_IO* deadline_layer();
  plugin::Status connect(const addrinfo* list);
  bool wait_for(short events) const;
  ber_slen_t receive(void* into, ber_len_t size);
  ber_slen_t send(const void* bytes, ber_len_t size) const;
  void limit_next_wait();

  const Deadline deadline_;
  int fd_ = -1;  // owned by handle_, once there is one
  LDAP* handle_ = nullptr;
  uint64_t received_bytes_ = 0;
};

}  // namespace quorate::ldap
