#include "host/serve/http_routes.h"

#define ZLIB_CONST
#include <zlib.h>

#include "console/embed/route.h"
#include "gateway/json_api.h"
#include "gateway/monitoring.h"
#include "gateway/v2_api.h"
#include "libs/io/base/sha256.h"

namespace quorate::host {
namespace {

// At the fastest level, because it runs on the loop.
std::string gzip_page(std::string_view text) {
  constexpr int kGzipFormat = 16 + MAX_WBITS, kMemoryLevel = 8;
  z_stream stream{};
  if (deflateInit2(&stream, Z_BEST_SPEED, Z_DEFLATED, kGzipFormat, kMemoryLevel, Z_DEFAULT_STRATEGY) != Z_OK)
    return {};
  std::string packed(deflateBound(&stream, text.size()), 0);
  stream.next_in = reinterpret_cast<const Bytef*>(text.data());
  stream.avail_in = static_cast<uInt>(text.size());
  stream.next_out = reinterpret_cast<Bytef*>(packed.data());
  stream.avail_out = static_cast<uInt>(packed.size());
  packed.resize(deflate(&stream, Z_FINISH) == Z_STREAM_END ? stream.total_out : 0);
  deflateEnd(&stream);
  return packed;
}

}  // namespace

gateway::AccessOptions http_access(const Config& config) {
  const HttpSettings& http = config.http;
  gateway::AccessOptions access{http.allowed_origins, http.allowed_hosts, http.asks_for_certificates};
  for (const std::string& text : config.node.client_urls)
    if (Url url; parse_url(text, &url, true).ok()) access.advertised_hosts.push_back(url.host);
  return access;
}

std::vector<std::string> console_urls(const Config& config) {
  // --listen-client-http-urls takes HTTP away from the advertised URLs.
  const bool is_separate = !config.listen_client_http.empty();
  std::vector<std::string> urls;
  for (const std::string& text :
       is_separate ? texts_of(config.listen_client_http) : config.node.client_urls) {
    Url url;
    if (!parse_url(text, &url, true).ok() || url.is_unix()) continue;
    if (url.host.empty() || url.host == "0.0.0.0" || url.host == "::") url.host = "localhost";
    urls.push_back(url.scheme + "://" + url.address() + "/console/");
  }
  return urls;
}

void add_http_routes(gateway::Router* router, const Config& config, Node* node, Executor* executor,
                     HostMetrics host_metrics) {
  if (config.http.has_json_api)
    gateway::add_json_api(
        router, node, [node] { return node->monitor().status().auth_enabled; },
        config.node.worker_threads != 0 ? executor : nullptr);
  if (config.http.has_console) console::add_routes(router);
  if (config.http.has_v2_api) {
    gateway::add_v2_api(router, node, executor, new_sha256);
  } else {
    gateway::add_disabled_v2_api(router);
  }
  if (config.http.has_extensive_metrics) node->monitor().enable_extensive_metrics();
  const auto write_host_metrics = [host_metrics](telemetry::MetricsWriter* out) mutable {
    host_metrics.write(out);
  };
  gateway::add_monitoring_routes(router, &node->monitor(), write_host_metrics, gzip_page);
  node->monitor().share_metrics([host_metrics](telemetry::MetricsWriter* out) mutable {
    host_metrics.write(out);
    host_metrics.write_for_root(out);
  });
}

}  // namespace quorate::host
