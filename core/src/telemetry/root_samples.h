// The samples that name users. /metrics never has them. Inspect.Member gives them only to root, only if they
// are asked for by their whole name, and only those of the member that is called.
#pragma once

#include <string_view>

namespace quorate::telemetry {

inline constexpr std::string_view kCertificateUserMetric = "quorate_client_certificate_user_info";

}  // namespace quorate::telemetry
