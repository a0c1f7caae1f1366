// Responses of the v2 API, and the pieces of their JSON, which is written as Go writes it.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "quorate/plugin/base.h"

namespace quorate::v2 {

enum class ErrorCode : uint32_t {
  kKeyNotFound = 100,
  kCompareFailed = 101,
  kNotAFile = 102,
  kNotADirectory = 104,
  kKeyExists = 105,
  kRootIsReadOnly = 107,
  kDirectoryNotEmpty = 108,
  kUnauthorized = 110,
  kPreviousValueRequired = 201,
  kInvalidTtl = 202,
  kInvalidIndex = 203,
  kInvalidField = 209,
  kInvalidForm = 210,
  kValueOnRefresh = 211,
  kRefreshNeedsTtl = 212,
  kInternal = 300,
  kHistoryCleared = 401,
};

struct Response {
  uint32_t status = 200;  // HTTP
  uint64_t index = 0;     // X-Etcd-Index
  uint64_t raft_index = 0;
  uint64_t raft_term = 0;
  plugin::Buffer body;  // one line of JSON

  bool ok() const { return status < 300; }
};

// `message`, if not empty, replaces the usual one of that code.
Response make_error(ErrorCode code, std::string_view cause, uint64_t index = 0,
                    std::string_view message = {});

// As the message of a call, which a member may proxy (docs/formats.md). The decoded body shares `message`.
plugin::Buffer encode(const Response& response);
bool decode(const plugin::Buffer& message, Response* out);

inline plugin::Buffer to_buffer(std::string_view text) {
  return plugin::Buffer::copy_of({text.data(), text.size()});
}

// Appends the text in quotes. Characters that mean something in HTML are escaped, and bytes that are not
// UTF-8 become U+FFFD.
void append_string(std::string_view text, std::string* out);
// Appends the time in quotes: RFC 3339 in UTC, with as many fractional digits as it needs.
void append_time(uint64_t unix_ns, std::string* out);

}  // namespace quorate::v2
