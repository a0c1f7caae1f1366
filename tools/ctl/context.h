// What the v3 commands share: the connection that the global flags describe, and its errors as Failure.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "quorate/client/client.h"
#include "quorate/client/connection.h"
#include "tools/ctl/commands.h"
#include "tools/ctl/printer.h"

namespace quorate::ctl {

// In the words of etcd's Go client, followed by the endpoint if the error is not the server's.
std::string describe(const client::Status& status);
// gRPC puts the internals of its resolver before the cause of a failed look-up.
std::string without_resolver_details(std::string text);
// Throws unless the status is ok. A refused login always has kBadConnection.
void check(const client::Status& status, int exit_code = kError, const std::string& prefix = "");
void check_login(const client::Status& status);
// As check(), and a denial says what the caller `needs`.
void check_permitted(const client::Status& status, const std::string& needs, int exit_code = kError);

template <typename T>
T value_of(client::Result<T> result, int exit_code = kError) {
  check(result.status(), exit_code);
  return std::move(*result);
}

// The keys that operands from `first` on select, with --prefix and --from-key if the command has them.
client::KeyRange key_range(const Arguments& arguments, size_t first = 0);

// [thread-safe]
class Context {
 public:
  // Checks the global flags, and asks for a password that they lack. Does not wait for the network.
  explicit Context(const Arguments& arguments);
  // The destination of make-mirror, with its --dest-* flags.
  Context(const Arguments& arguments, const std::string& destination);

  const Printer& printer() const { return printer_; }
  const std::shared_ptr<client::Connection>& connection() const { return connection_; }
  const std::vector<std::string>& endpoints() const { return endpoints_; }  // as the user wrote them
  // The same, or with --cluster the client URLs of all members.
  std::vector<std::string> endpoints_or_cluster(const Arguments& arguments) const;
  // The same settings for one endpoint, with a login of its own that no dead member delays.
  Context at(const std::string& endpoint) const;

  // `method` is "KV/Put" for "/etcdserverpb.KV/Put".
  client::Status try_call(std::string_view method, const Message& request, Message& response,
                          const client::CallOptions& options = {}) const;
  template <typename Response>
  Response call(std::string_view method, const Message& request, const client::CallOptions& options = {},
                int exit_code = kError) const {
    Response response;
    check(try_call(method, request, response, options), exit_code);
    return response;
  }
  // Starts a stream with its only request.
  client::Result<std::unique_ptr<client::Stream>> stream(std::string_view method, const Message& request,
                                                         const client::CallOptions& options) const;

 private:
  void open(const Arguments& arguments, const std::string& flag_prefix, client::Options options);

  Printer printer_;
  std::vector<std::string> endpoints_;
  std::shared_ptr<client::Connection> connection_;
};

}  // namespace quorate::ctl
