#include "gateway/router.h"

#include <algorithm>

#include "quorate/plugin/auth_certificate.h"
#include "quorate/plugin/json_string.h"

namespace quorate::gateway {
namespace {

bool contains(const std::vector<std::string>& list, std::string_view item) {
  return std::find(list.begin(), list.end(), item) != list.end();
}

bool allows(const std::vector<std::string>& list, std::string_view item) {
  return contains(list, "*") || contains(list, item);
}

// Without the port, and without the brackets of an IPv6 address.
std::string_view host_name(std::string_view authority) {
  if (authority.starts_with('[')) return authority.substr(1, authority.find(']') - 1);
  return authority.substr(0, authority.find(':'));
}

bool is_same_origin(std::string_view origin, std::string_view authority) {
  const size_t scheme = origin.find("://");
  return scheme != std::string_view::npos && origin.substr(scheme + 3) == authority;
}

// Behind a reverse proxy, the Host is not the one that the browser asked for. No page can set the first
// header, which browsers send only to https and localhost. A page of another origin cannot set the second,
// because no response to OPTIONS allows it. Android's WebView sends that one with its app's name.
bool is_marked_same_origin(const Request& request) {
  return request.header("sec-fetch-site") == "same-origin" || request.header("x-requested-with") == "console";
}

bool is_loopback_address(std::string_view address) {
  return address.starts_with("127.") || address.starts_with("[::1]") || address.starts_with("[::ffff:127.");
}

// No name server decides where these lead.
bool is_address_or_localhost(std::string_view host) {
  return host == "localhost" || host.ends_with(".localhost") || host.find(':') != std::string_view::npos ||
         host.find_first_not_of("0123456789.") == std::string_view::npos;
}

// Their routes obey Request::needs_token.
bool is_api_path(std::string_view path) {
  return path.starts_with("/v3/") || path.starts_with("/v3beta/") || path.starts_with("/v2/");
}

std::string unknown_host(std::string_view host) {
  std::string message = "the Host header ";
  plugin::append_json_string(host.substr(0, 256), &message);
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
  const std::string_view target = as_text(head.target);
  Request request{head, as_text(head.method), target.substr(0, target.find('?'))};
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

// A site that lets its name resolve to 127.0.0.1 has the same origin as this member.
bool Router::may_be_rebound(const Request& request) const {
  const plugin::ConnectionInfo& connection = request.head.connection->info();
  const std::string_view host = host_name(as_text(request.head.authority));
  return connection.secure == 0 && is_loopback_address(as_text(connection.local_address)) &&
         !is_address_or_localhost(host) && !allows(access_.host_whitelist, host) &&
         !contains(access_.advertised_hosts, host);
}

// False: a response has been sent.
bool Router::admit(Request* request, plugin::HttpWriter* writer) const {
  const plugin::ConnectionInfo& connection = request->head.connection->info();
  const std::string_view authority = as_text(request->head.authority);
  if (connection.secure == 0 && !access_.host_whitelist.empty() &&
      !allows(access_.host_whitelist, host_name(authority))) {
    send_text(writer, {}, 421, unknown_host(host_name(authority)));
    return false;
  }
  const std::string_view origin = request->header("origin");
  const bool allows_any = contains(access_.cors_origins, "*");
  const bool is_listed = origin != "*" && contains(access_.cors_origins, origin);
  if (!origin.empty() && !allows_any && !is_listed && may_be_rebound(*request)) {
    send_text(writer, {}, 403,
              "this page reaches a loopback port by a host name, as in DNS rebinding; add the page's origin "
              "to --cors");
    return false;
  }
  const bool is_trusted = origin.empty() || is_listed || is_same_origin(origin, authority);
  const bool has_certificate = !connection.principal.empty() ||
                               request->head.connection->query(plugin::ClientCertificate::kId) != nullptr ||
                               (connection.secure != 0 && access_.requires_certificates);
  request->needs_token = !is_trusted && (has_certificate || !(allows_any || is_marked_same_origin(*request)));
  // Without --cors, a foreign page may only try a token on the APIs. It can neither read the metrics, nor get
  // the permission that a browser needs to send gRPC, which does not pass this router.
  const bool is_readable =
      allows_any || (access_.cors_origins.empty() && (is_trusted || is_api_path(request->path)));
  request->allow_origin = is_readable ? "*" : is_listed ? origin : "";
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
