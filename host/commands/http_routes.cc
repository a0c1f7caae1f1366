#include "host/commands/http_routes.h"

#include "gateway/json_api.h"
#include "gateway/monitoring.h"

namespace quorate::host {

gateway::AccessOptions http_access(const Config& config) {
  return {config.values.list("cors"), config.values.list("host-whitelist")};
}

void add_http_routes(gateway::Router* router, const Config& config, Node* node) {
  if (config.values.boolean("enable-grpc-gateway")) gateway::add_json_api(router, node);
  gateway::add_monitoring_routes(router, &node->monitor());
}

}  // namespace quorate::host
