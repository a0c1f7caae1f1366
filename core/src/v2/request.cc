#include "v2/request.h"

#include <algorithm>
#include <array>

#include "wire/reader.h"
#include "wire/writer.h"

namespace quorate::v2 {
namespace {

enum Field : uint32_t { kActionField = 1, kPath, kValue, kPreviousValue, kIndex, kTtl, kTime, kFlags };

// From bit 0 on.
constexpr std::array kFlagMembers = {&Request::has_ttl, &Request::directory,   &Request::recursive,
                                     &Request::refresh, &Request::omits_nodes, &Request::quorum,
                                     &Request::wait,    &Request::stream};

}  // namespace

std::string_view name_of(Action action) {
  constexpr std::array<std::string_view, kActionCount> kNames = {
      "get", "set", "create", "create", "update", "compareAndSwap", "delete", "compareAndDelete"};
  return kNames[static_cast<size_t>(action)];
}

std::string clean_path(std::string_view path) {
  std::string clean;
  while (!path.empty()) {
    const std::string_view segment = path.substr(0, path.find('/'));
    path.remove_prefix(std::min(segment.size() + 1, path.size()));
    if (segment == "..") {
      if (!clean.empty()) clean.resize(clean.rfind('/'));
    } else if (!segment.empty() && segment != ".") {
      clean.append("/").append(segment);
    }
  }
  return clean.empty() ? "/" : clean;
}

bool is_valid_path(std::string_view path) {
  return path.size() <= kMaxPathBytes &&
         static_cast<size_t>(std::count(path.begin(), path.end(), '/')) <= kMaxDepth &&
         clean_path(path) == path;
}

std::string child_prefix(std::string_view path) { return std::string(path).append(path == "/" ? "" : "/"); }

std::string ordered_child(std::string_view path, uint64_t index) {
  constexpr size_t kDigits = 20;
  const std::string number = std::to_string(index);
  return child_prefix(path).append(kDigits - number.size(), '0').append(number);
}

bool is_valid(const Request& request) {
  return request.ttl_seconds <= kMaxTtlSeconds && is_valid_path(request.path) &&
         (request.action != Action::kAppend || is_valid_path(ordered_child(request.path, 0)));
}

std::string encode(const Request& request) {
  uint64_t flags = 0;
  for (size_t bit = 0; bit < kFlagMembers.size(); ++bit) flags |= uint64_t{request.*kFlagMembers[bit]} << bit;
  wire::Writer out(request.path.size() + request.value.size() + request.previous_value.size() + 80);
  out.varint_field(kActionField, static_cast<uint64_t>(request.action));
  out.bytes_field(kPath, request.path);
  out.bytes_field(kValue, request.value);
  out.bytes_field(kPreviousValue, request.previous_value);
  out.varint_field(kIndex, request.index);
  out.varint_field(kTtl, request.ttl_seconds);
  out.varint_field(kTime, request.time_ns);
  out.varint_field(kFlags, flags);
  return std::string(out.view());
}

bool decode(std::string_view bytes, Request* out) {
  *out = Request();
  uint64_t action = 0, flags = 0;
  wire::FieldReader fields(bytes);
  while (fields.next()) {
    if (fields.is_bytes()) {
      if (fields.number() == kPath) out->path = fields.bytes();
      if (fields.number() == kValue) out->value = fields.bytes();
      if (fields.number() == kPreviousValue) out->previous_value = fields.bytes();
    } else if (fields.is_varint()) {
      if (fields.number() == kActionField) action = fields.varint();
      if (fields.number() == kIndex) out->index = fields.varint();
      if (fields.number() == kTtl) out->ttl_seconds = fields.varint();
      if (fields.number() == kTime) out->time_ns = fields.varint();
      if (fields.number() == kFlags) flags = fields.varint();
    }
  }
  if (!fields.ok() || action >= kActionCount) return false;
  out->action = static_cast<Action>(action);
  for (size_t bit = 0; bit < kFlagMembers.size(); ++bit) out->*kFlagMembers[bit] = (flags >> bit & 1) != 0;
  return is_valid(*out);
}

Outline outline(std::string_view bytes) {
  constexpr size_t kRefreshBit = 3;
  static_assert(kFlagMembers[kRefreshBit] == &Request::refresh);
  Outline outline;
  Action action = Action::kGet;
  bool refreshes = false;
  for (wire::FieldReader fields(bytes); fields.next();) {
    if (fields.number() == kPath && fields.is_bytes()) outline.path = fields.bytes();
    if (fields.number() == kActionField && fields.is_varint()) action = static_cast<Action>(fields.varint());
    if (fields.number() == kFlags && fields.is_varint())
      refreshes = (fields.varint() >> kRefreshBit & 1) != 0;
  }
  outline.is_renewal =
      refreshes && (action == Action::kSet || action == Action::kUpdate || action == Action::kCompareAndSwap);
  return outline;
}

}  // namespace quorate::v2
