#include "v2/response.h"

#include <utility>

#include "base/time_text.h"
#include "v2/request.h"
#include "wire/go_json.h"
#include "wire/reader.h"
#include "wire/writer.h"

namespace quorate::v2 {
namespace {

enum Field : uint32_t { kStatus = 1, kIndex, kRaftIndex, kRaftTerm, kBody };

// The HTTP status and the message, which clients compare.
std::pair<uint32_t, std::string_view> describe(ErrorCode code) {
  switch (code) {
    case ErrorCode::kKeyNotFound:
      return {404, "Key not found"};
    case ErrorCode::kCompareFailed:
      return {412, "Compare failed"};
    case ErrorCode::kNotAFile:
      return {403, "Not a file"};
    case ErrorCode::kNotADirectory:
      return {400, "Not a directory"};
    case ErrorCode::kKeyExists:
      return {412, "Key already exists"};
    case ErrorCode::kRootIsReadOnly:
      return {400, "Root is read only"};
    case ErrorCode::kDirectoryNotEmpty:
      return {403, "Directory not empty"};
    case ErrorCode::kUnauthorized:
      return {401, "The request requires user authentication"};
    case ErrorCode::kPreviousValueRequired:
      return {400, "PrevValue is Required in POST form"};
    case ErrorCode::kInvalidTtl:
      return {400, "The given TTL in POST form is not a number"};
    case ErrorCode::kInvalidIndex:
      return {400, "The given index in POST form is not a number"};
    case ErrorCode::kInvalidField:
      return {400, "Invalid field"};
    case ErrorCode::kInvalidForm:
      return {400, "Invalid POST form"};
    case ErrorCode::kValueOnRefresh:
      return {400, "Value provided on refresh"};
    case ErrorCode::kRefreshNeedsTtl:
      return {400, "A TTL must be provided on refresh"};
    case ErrorCode::kHistoryCleared:
      return {400, "The event in requested index is outdated and cleared"};
    case ErrorCode::kInternal:
      break;
  }
  return {500, "Raft Internal Error"};
}

}  // namespace

Response make_error(ErrorCode code, std::string_view cause, uint64_t index, std::string_view message) {
  const auto [status, usual_message] = describe(code);
  std::string json = "{\"errorCode\":" + std::to_string(static_cast<uint32_t>(code)) + ",\"message\":";
  append_string(message.empty() ? std::string_view(usual_message) : message, &json);
  if (!cause.empty()) append_string(cause, &json.append(",\"cause\":"));
  json.append(",\"index\":").append(std::to_string(index)).append("}\n");
  return {.status = status, .index = index, .body = to_buffer(json)};
}

plugin::Buffer encode(const Response& response) {
  wire::Writer out(response.body.size() + 64);
  out.varint_field(kStatus, response.status);
  out.varint_field(kIndex, response.index);
  out.varint_field(kRaftIndex, response.raft_index);
  out.varint_field(kRaftTerm, response.raft_term);
  out.bytes_field(kBody, {response.body.chars(), response.body.size()});
  return out.take();
}

bool decode(const plugin::Buffer& message, Response* out) {
  *out = Response();
  uint64_t status = 0;
  wire::FieldReader fields({message.chars(), message.size()});
  while (fields.next()) {
    if (fields.is_varint()) {
      if (fields.number() == kStatus) status = fields.varint();
      if (fields.number() == kIndex) out->index = fields.varint();
      if (fields.number() == kRaftIndex) out->raft_index = fields.varint();
      if (fields.number() == kRaftTerm) out->raft_term = fields.varint();
    } else if (fields.is_bytes() && fields.number() == kBody) {
      out->body = message.slice(static_cast<uint64_t>(fields.bytes().data() - message.chars()),
                                fields.bytes().size());
    }
  }
  out->status = static_cast<uint32_t>(status);
  return fields.ok() && status >= 200 && status < 600;
}

void append_string(std::string_view text, std::string* out) {
  wire::append_go_json_string(text, wire::GoJson::kV2Api, out);
}

void append_time(uint64_t unix_ns, std::string* out) {
  out->append("\"").append(utc_time_of_ns(unix_ns, 9)).pop_back();
  while (out->back() == '0') out->pop_back();
  if (out->back() == '.') out->pop_back();
  *out += "Z\"";
}

}  // namespace quorate::v2
