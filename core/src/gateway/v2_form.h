// Turns an HTTP request for /v2/keys into a v2::Request. Fields are checked in etcd's order, with its errors.
#pragma once

#include <optional>
#include <string_view>

#include "v2/request.h"
#include "v2/response.h"

namespace quorate::gateway {

struct V2Form {
  std::string_view method;  // HEAD, GET, PUT, POST or DELETE
  std::string_view path;    // decoded, without "/v2/keys"
  std::string_view query;
  std::string_view content_type;
  std::string_view body;
};

// Returns the error response, if there is one. Otherwise v2::is_valid(*out) holds. Time and memory are linear
// in the input.
std::optional<v2::Response> parse_v2_form(const V2Form& form, v2::Request* out);

}  // namespace quorate::gateway
