// The routes of the JSON gateway (docs/reference/http.md), served by gRPC calls. The cluster's own gateway
// would not do: etcd's is often off and refuses certificates that name a user, and the client library fails
// over and logs in.
#pragma once

#include <memory>
#include <stop_token>
#include <string>
#include <string_view>

#include "tools/ctl/console/member_probe.h"

namespace quorate::ctl::console {

struct JsonResponse {
  unsigned status;  // of HTTP
  std::string body;
};

// A watch on one endpoint.
class JsonWatch {
 public:
  explicit JsonWatch(client::Result<std::unique_ptr<client::Stream>> stream) : stream_(std::move(stream)) {}

  // [serial] Waits for the next message or the error, with a newline. Empty at the end.
  std::string next_line();
  // [thread-safe]
  void cancel();

 private:
  client::Result<std::unique_ptr<client::Stream>> stream_;
  bool ended_ = false;
};

// [thread-safe] Calls block. Errors are responses, as the gateway's are.
class JsonApi {
 public:
  // Borrows `context`.
  explicit JsonApi(const Context& context) : context_(context), members_(context) {}

  // `path` is that of a unary call, such as "/v3/kv/range".
  JsonResponse call(std::string_view path, const std::string& body, const std::stop_token& stop) const;
  // `body` is one WatchRequest.
  JsonWatch watch(const std::string& body, const std::stop_token& stop) const;

 private:
  const Context& context_;
  const MemberProbe members_;
};

}  // namespace quorate::ctl::console
