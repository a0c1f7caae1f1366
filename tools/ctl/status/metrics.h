// A member's /metrics, which have what its Status response lacks, and which need no login.
#pragma once

#include <string>
#include <string_view>

#include "quorate/client/options.h"
#include "tools/ctl/status/cluster.h"

namespace quorate::ctl::status {

// Reads Prometheus' text format. Skips malformed lines. The ID is 0 unless the text is a member's.
Report parse_metrics(std::string_view text);

// [thread-safe] Fetches and reads them, with the TLS settings and the request timeout of `options`. After a
// failure, the report has `metrics_error`, and may have the expiry of the server's certificate.
Report fetch_metrics(const std::string& endpoint, const client::Options& options);
// [thread-safe] The same page as it is. Empty after a failure, which `*error` describes.
std::string fetch_metrics_text(const std::string& endpoint, const client::Options& options,
                               std::string* error = nullptr);

}  // namespace quorate::ctl::status
