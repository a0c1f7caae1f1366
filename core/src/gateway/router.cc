#include "gateway/router.h"

#include <algorithm>

#include "quorate/plugin/auth_certificate.h"
#include "wire/json.h"

namespace quorate::gateway {
namespace {

bool contains(const std::vector<std::string>& list, std::string_view item) {
  return std::find(list.begin(), list.end(), item) != list.end();
}

bool allows_all(const std::vector<std::string>& list) { return list.empty() || contains(list, "*"); }

// Without the port, and without the brackets of an IPv6 address.
std::string_view host_name(std::string_view authority) {
  if (authority.starts_with('[')) return authority.substr(1, authority.find(']') - 1);
  return authority.substr(0, authority.find(':'));
}

bool is_same_origin(std::string_view origin, std::string_view authority) {
  const size_t scheme = origin.find("://");
  return scheme != std::string_view::npos && origin.substr(scheme + 3) == authority;
}

std::string unknown_host(std::string_view host) {
  std::string message = "the Host header ";
  wire::append_json_string(host.substr(0, 256), &message);
  return message +
         " is not in --host-whitelist, which guards against DNS rebinding (CVE-2018-5702); add it there, or "
         "use TLS";
}

}  // namespace

void Router::add(plugin::ListenerRole role, std::string path, Handler handler) {
  const Handler* kept = &handlers_.emplace_back(std::move(handler));
  add_raw(role, std::move(path), [kept](const Request& request, plugin::HttpWriter* writer) {
    return Exchange::start(request, writer, kept);
  });
}

void Router::add_raw(plugin::ListenerRole role, std::string path, RawHandler handler) {
  routes_.push_back({role, std::move(path), std::move(handler)});
}

void Router::on_request(const plugin::HttpRequest& head, plugin::HttpWriter* writer,
                        plugin::HttpReader** out) noexcept {
  const std::string_view target = text(head.target);
  Request request{head, text(head.method), target.substr(0, target.find('?'))};
  request.query = target.substr(std::min(request.path.size() + 1, target.size()));
  const plugin::ListenerRole role = head.connection->info().role;
  if (role == plugin::ListenerRole::kClient && !admit(&request, writer)) return;
  std::string decoded;
  if (request.path.find('%') != std::string_view::npos) {
    if (!percent_decode(request.path, false, &decoded))
      return send_text(writer, request.allow_origin, 400, "the path has an invalid percent escape");
    request.path = decoded;
  }
  const Route* route = find(role, request.path);
  if (route == nullptr) return send_text(writer, request.allow_origin, 404, "404 page not found");
  *out = route->handler(request, writer);
}

// False: a response has been sent.
bool Router::admit(Request* request, plugin::HttpWriter* writer) const {
  const std::string_view authority = text(request->head.authority);
  if (request->head.connection->info().secure == 0 && !allows_all(access_.host_whitelist) &&
      !contains(access_.host_whitelist, host_name(authority))) {
    send_text(writer, {}, 421, unknown_host(host_name(authority)));
    return false;
  }
  const std::string_view origin = request->header("origin");
  const bool is_listed = origin != "*" && contains(access_.cors_origins, origin);
  request->allow_origin = allows_all(access_.cors_origins) ? "*" : is_listed ? origin : "";
  const bool is_trusted = origin.empty() || is_listed || is_same_origin(origin, authority);
  const plugin::ConnectionInfo& connection = request->head.connection->info();
  request->needs_token =
      !is_trusted && (!connection.principal.empty() ||
                      request->head.connection->query(plugin::ClientCertificate::kId) != nullptr ||
                      (connection.secure != 0 && access_.requires_certificates));
  // Browsers do not apply CORS to WebSockets; the server has to.
  if (request->head.is_websocket != 0 && request->allow_origin.empty() && !is_trusted) {
    send_text(writer, {}, 403, "the origin of this WebSocket is not in --cors");
    return false;
  }
  if (request->method != "OPTIONS") return true;
  send_response(writer, request->allow_origin, 200, {}, "");
  return false;
}

const Router::Route* Router::find(plugin::ListenerRole role, std::string_view path) const {
  const Route* best = nullptr;
  for (const Route& route : routes_) {
    const bool matches = route.path.ends_with('/') ? path.starts_with(route.path) : path == route.path;
    if (matches && route.role == role && (best == nullptr || route.path.size() > best->path.size()))
      best = &route;
  }
  return best;
}

}  // namespace quorate::gateway
