// A member's /metrics, which have what its Status response lacks, and which need no login.
#pragma once

#include <functional>
#include <map>
#include <optional>
#include <string>
#include <string_view>

#include "quorate/client/options.h"
#include "tools/ctl/status/cluster.h"

namespace quorate::ctl::status {

// One line of Prometheus' text format. The views point into that line.
struct Sample {
  std::string_view name;
  std::map<std::string, std::string> labels;
  std::string_view number;  // as it is written
  uint64_t value = 0;       // a negative one counts as 0
  double exact = 0;
};
// Returns nothing for a comment, and for a malformed line.
std::optional<Sample> parse_sample(std::string_view line);

// [thread-safe] Rewrites a page before it is read. An empty function leaves the page as it is.
using MetricsFilter = std::function<std::string(std::string_view page)>;

// Reads Prometheus' text format. Skips malformed lines. The ID is 0 unless the text is a member's.
Report parse_metrics(std::string_view text);

// `options` for that one endpoint. Credentials that the user sends only over TLS do not follow a member's URL
// into the clear.
client::Options options_for_endpoint(client::Options options, const std::string& endpoint);

// [thread-safe] Fetches and reads them, with the TLS settings and the request timeout of `options`. An
// endpoint that serves no HTTP is asked over gRPC, with the login of `options`. After a failure, the report
// has `metrics_error`, and may have the expiry of the server's certificate. Without a filter, a quota is
// listed by its prefix if the user of `options` may see that, and else by its name.
Report fetch_metrics(const std::string& endpoint, const client::Options& options,
                     const MetricsFilter& filter = {});
// [thread-safe] The same page as it is. Empty after a failure, which `*error` describes.
std::string fetch_metrics_text(const std::string& endpoint, const client::Options& options,
                               std::string* error = nullptr);

}  // namespace quorate::ctl::status
