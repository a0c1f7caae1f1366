// How the error of a prefix's quota begins. Its code is ResourceExhausted, and the request has had no effect.
#pragma once

#include <string_view>

namespace quorate::api {

inline constexpr std::string_view kQuotaErrorStart = "etcdserver: the quota of the prefix ";

}  // namespace quorate::api
