// Routes the HTTP requests of all listeners by listener role and path. On client listeners it first applies
// --host-whitelist and --cors and handles OPTIONS. An unknown path gets 404.
//
// Add all routes before the loop runs. The router must outlive the sessions. [loop]
#pragma once

#include <functional>
#include <list>
#include <string>
#include <vector>

#include "gateway/exchange.h"
#include "gateway/request.h"

namespace quorate::gateway {

// In both lists, "*" allows everything. docs/reference/http.md has the rules for empty ones.
struct AccessOptions {
  std::vector<std::string> cors_origins;
  std::vector<std::string> host_whitelist;  // applies to connections without TLS
  // Every TLS client has presented a certificate, also one that names no principal.
  bool requires_certificates = false;
  std::vector<std::string> advertised_hosts{};  // of the client URLs
};

class Router final : public plugin::HttpHandler {
 public:
  // Reads the body itself. Returns a reader as HttpHandler::on_request does.
  using RawHandler = std::function<plugin::HttpReader*(const Request&, plugin::HttpWriter*)>;

  explicit Router(AccessOptions access = {}) : access_(std::move(access)) {}

  // A path that ends in '/' matches every path that begins with it; any other must match exactly. The longest
  // match wins. The handler gets every method, and is called when the body is complete.
  void add(plugin::ListenerRole role, std::string path, Handler handler);
  void add_raw(plugin::ListenerRole role, std::string path, RawHandler handler);

  void on_request(const plugin::HttpRequest& head, plugin::HttpWriter* writer,
                  plugin::HttpReader** out) noexcept override;

 private:
  struct Route {
    plugin::ListenerRole role;
    std::string path;
    RawHandler handler;
  };
  bool admit(Request* request, plugin::HttpWriter* writer) const;
  bool may_be_rebound(const Request& request) const;
  const Route* find(plugin::ListenerRole role, std::string_view path) const;

  const AccessOptions access_;
  std::vector<Route> routes_;
  std::list<Handler> handlers_;  // exchanges point to them
};

}  // namespace quorate::gateway
