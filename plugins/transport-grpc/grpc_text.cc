#include "grpc_text.h"

#include <charconv>
#include <cstdio>
#include <cstring>
#include <limits>

#include "quorate/plugin/base64.h"
#include "quorate/plugin/json_string.h"

namespace quorate::grpc {
namespace {

struct Unit {
  char letter;
  uint64_t ns;
};
// Finest first: format_timeout() takes the first in which the value has at most eight digits.
constexpr Unit kUnits[] = {{'n', 1},
                           {'u', 1'000},
                           {'m', 1'000'000},
                           {'S', 1'000'000'000},
                           {'M', 60'000'000'000},
                           {'H', 3'600'000'000'000}};

constexpr char kHex[] = "0123456789ABCDEF";

void percent_byte(uint8_t byte, std::string* into) {
  into->push_back('%');
  into->push_back(kHex[byte >> 4]);
  into->push_back(kHex[byte & 15]);
}

}  // namespace

bool parse_timeout(std::string_view text, uint64_t* ns, std::string* error) {
  auto fail = [&](const char* what) {
    *error = std::string("transport: timeout ") + what + ": " + quoted(text.substr(0, 64));
    return false;
  };
  if (text.size() < 2) return fail("string is too short");
  if (text.size() > 9) return fail("string is too long");
  uint64_t unit = 0;
  for (const Unit& u : kUnits) {
    if (u.letter == text.back()) unit = u.ns;
  }
  if (unit == 0) return fail("unit is not recognized");
  uint64_t value = 0;
  std::string_view digits = text.substr(0, text.size() - 1);
  for (char c : digits) {
    if (c < '0' || c > '9') {
      *error = "strconv.ParseUint: parsing " + quoted(digits) + ": invalid syntax";
      return false;
    }
    value = value * 10 + static_cast<uint64_t>(c - '0');
  }
  constexpr uint64_t kMost = std::numeric_limits<int64_t>::max();
  *ns = value > kMost / unit ? kMost : value * unit;
  return true;
}

uint32_t format_timeout(uint64_t ns, char* into) {
  for (const Unit& u : kUnits) {
    uint64_t value = ns / u.ns + (ns % u.ns != 0 ? 1 : 0);
    if (value > 99'999'999) continue;
    return static_cast<uint32_t>(std::snprintf(into, 10, "%u%c", static_cast<unsigned>(value), u.letter));
  }
  constexpr std::string_view kMost = "99999999H";
  return static_cast<uint32_t>(kMost.copy(into, kMost.size()));
}

void percent_encode(std::string_view text, std::string* into) {
  const auto* p = reinterpret_cast<const uint8_t*>(text.data());
  for (uint64_t i = 0; i < text.size();) {
    size_t length = plugin::utf8_character_size(text.substr(i));
    if (length == 0) {
      into->append("%EF%BF%BD");
      i += 1;
    } else if (p[i] == ' ' && (i == 0 || i + 1 == text.size())) {
      percent_byte(p[i++], into);  // HTTP/2 forbids a blank at either end of a value
    } else if (length == 1 && p[i] >= ' ' && p[i] <= '~' && p[i] != '%') {
      into->push_back(static_cast<char>(p[i++]));
    } else {
      for (; length > 0; --length) percent_byte(p[i++], into);
    }
  }
}

std::string percent_decode(std::string_view text) {
  std::string out;
  for (uint64_t i = 0; i < text.size(); ++i) {
    auto byte = static_cast<uint8_t>(text[i]);
    if (byte == '%' && i + 2 < text.size()) {
      const char* const end = text.data() + i + 3;
      if (uint8_t value = 0; std::from_chars(end - 2, end, value, 16).ptr == end) byte = value, i += 2;
    }
    out.push_back(static_cast<char>(byte));
  }
  return out;
}

void base64_encode(std::string_view bytes, std::string* into) {
  plugin::append_base64(bytes, into);
  while (into->ends_with('=')) into->pop_back();
}

std::string quoted(std::string_view text) {
  std::string out = "\"";
  for (uint64_t i = 0; i < text.size();) {
    auto c = static_cast<uint8_t>(text[i]);
    const size_t length = plugin::utf8_character_size(text.substr(i));
    if (length > 1) {
      out.append(text.substr(i, length));
    } else if (c == '"' || c == '\\') {
      out.append({'\\', static_cast<char>(c)});
    } else if (c == '\n' || c == '\r' || c == '\t') {
      out.append({'\\', c == '\n' ? 'n' : c == '\r' ? 'r' : 't'});
    } else if (c >= ' ' && c <= '~') {
      out.push_back(static_cast<char>(c));
    } else {
      char escape[5];
      std::snprintf(escape, sizeof escape, "\\x%02x", c);
      out.append(escape);
    }
    i += length > 1 ? length : 1;
  }
  return out + "\"";
}

GrpcCode code_of_http2_error(uint32_t error) {
  switch (error) {
    case 3:  // FLOW_CONTROL_ERROR
    case 0xb:
      return kGrpcResourceExhausted;  // ENHANCE_YOUR_CALM
    case 7:
      return kGrpcUnavailable;  // REFUSED_STREAM
    case 8:
      return kGrpcCancelled;  // CANCEL
    case 0xc:
      return kGrpcPermissionDenied;  // INADEQUATE_SECURITY
    default:
      return error > 0xd ? kGrpcUnknown : kGrpcInternal;
  }
}

GrpcCode code_of_http_status(uint32_t status) {
  switch (status) {
    case 400:
      return kGrpcInternal;
    case 401:
      return kGrpcUnauthenticated;
    case 403:
      return kGrpcPermissionDenied;
    case 404:
      return kGrpcUnimplemented;
    case 429:
    case 502:
    case 503:
    case 504:
      return kGrpcUnavailable;
    default:
      return kGrpcUnknown;
  }
}

bool is_reserved_header(std::string_view name) {
  if (name.empty() || name[0] == ':') return true;
  switch (name.size()) {
    case 2:
      return name == "te";
    case 10:
      return name == "user-agent" || name == "connection";
    case 11:
      return name == "grpc-status";
    case 12:
      return name == "content-type" || name == "grpc-message" || name == "grpc-timeout";
    case 13:
      return name == "grpc-encoding";
    case 17:
      return name == "grpc-message-type";
    default:
      return false;
  }
}

}  // namespace quorate::grpc
