#include "console/embed/route.h"

#include "console/embed/files.h"
#include "quorate/plugin/bytes.h"

namespace quorate::console {
namespace {

using gateway::Exchange;

void serve(const plugin::Ref<Exchange>& exchange) {
  gateway::Fields fields;
  fields.reserve(kHeaders.size());
  for (const Header& header : kHeaders) fields.push_back({header.name, header.value});
  // A page of another origin must not learn the name in the user's certificate.
  plugin::Connection* connection = exchange->needs_token() ? nullptr : exchange->connection();
  const std::string_view user = connection != nullptr ? as_text(connection->info().principal) : "";
  const Response response = respond(exchange->method(), exchange->path(), user);
  exchange->respond(response.status, response.content_type, response.body, std::move(fields));
}

}  // namespace

void add_routes(gateway::Router* router) {
  router->add(plugin::ListenerRole::kClient, std::string(kPath), serve);
  // Relative, because a reverse proxy may serve the member under a longer path.
  router->add(plugin::ListenerRole::kClient, "/console", [](const plugin::Ref<Exchange>& exchange) {
    exchange->respond(302, "", "", {{"location", "console/"}});
  });
}

}  // namespace quorate::console
