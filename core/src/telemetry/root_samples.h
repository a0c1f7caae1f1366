// The samples that name users or keys. /metrics never has them. Inspect.Member gives them only to root,
// monitors and operators, only if they are asked for by their whole name, and only those of the member that
// is called.
#pragma once

#include <string_view>

namespace quorate::telemetry {

inline constexpr std::string_view kCertificateUserMetric = "quorate_client_certificate_user_info";
inline constexpr std::string_view kQuotaPrefixMetric = "quorate_prefix_quota_info";

constexpr bool is_root_sample(std::string_view name) {
  return name == kCertificateUserMetric || name == kQuotaPrefixMetric;
}

}  // namespace quorate::telemetry
