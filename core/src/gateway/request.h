// The head of an HTTP request as routes see it, and the parts of a response that all routes share. [loop]
#pragma once

#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "quorate/plugin/bytes.h"
#include "quorate/plugin/http.h"

namespace quorate::gateway {

inline constexpr std::string_view kJson = "application/json";
inline constexpr std::string_view kPlainText = "text/plain; charset=utf-8";

inline constexpr std::string_view kForeignOrigin =
    "the request comes from a page of another origin; list the origin in --cors, or enable authentication "
    "and "
    "send a token";

// A response header. The name is in lower case.
struct Field {
  std::string_view name;
  std::string_view value;
};
using Fields = std::vector<Field>;

// Valid while the route is called.
struct Request {
  const plugin::HttpRequest& head;
  std::string_view method;
  std::string_view path;          // percent-decoded
  std::string_view query;         // as sent, without the '?'
  std::string_view allow_origin;  // the value of Access-Control-Allow-Origin; empty: no CORS headers
  // A page of another origin has sent it, and --cors does not allow that origin. Only a token that is
  // verified admits it. With a client certificate, which browsers attach for any page, "*" allows no origin.
  bool needs_token = false;

  // The first header of that name (lower case), or empty.
  std::string_view header(std::string_view name) const;
};

// Sends the status, the headers, and the CORS headers for `allow_origin`.
void send_head(plugin::HttpWriter* writer, std::string_view allow_origin, uint32_t status,
               std::span<const Field> fields, uint64_t body_size);
void send_body(plugin::HttpWriter* writer, std::string_view body);
// A complete response.
void send_response(plugin::HttpWriter* writer, std::string_view allow_origin, uint32_t status,
                   std::span<const Field> fields, std::string_view body);
// A complete response in plain text; a newline is appended.
void send_text(plugin::HttpWriter* writer, std::string_view allow_origin, uint32_t status,
               std::string_view message);

// Whether the transport holds so much output that on_writable will follow.
bool is_congested(plugin::Connection* connection, plugin::HttpWriter* writer);

// False if an escape is invalid. `plus_is_space` holds in queries and forms.
bool percent_decode(std::string_view encoded, bool plus_is_space, std::string* out);
// The pairs of a query or of an application/x-www-form-urlencoded body, in order. A pair with an invalid
// escape is left out, and so is everything after 1000 pairs.
using Form = std::vector<std::pair<std::string, std::string>>;
Form parse_form(std::string_view encoded);

}  // namespace quorate::gateway
