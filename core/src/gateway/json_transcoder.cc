#include "gateway/json_transcoder.h"

#include <algorithm>
#include <array>
#include <charconv>
#include <utility>

#include "quorate/plugin/base64.h"
#include "quorate/plugin/json_string.h"
#include "wire/primitive.h"

namespace quorate::gateway {
namespace {

using wire::Kind;

template <typename T>
void append_number(T value, bool is_quoted, std::string* out) {
  std::array<char, 24> digits;
  if (is_quoted) *out += '"';
  out->append(digits.data(), std::to_chars(digits.data(), digits.data() + digits.size(), value).ptr);
  if (is_quoted) *out += '"';
}

void append_scalar(const wire::Field& field, uint64_t value, std::string* out) {
  if (field.kind == Kind::kInt64) return append_number(static_cast<int64_t>(value), true, out);
  if (field.kind == Kind::kUint64) return append_number(value, true, out);
  if (field.kind == Kind::kUint32) return append_number(static_cast<uint32_t>(value), false, out);
  if (field.kind == Kind::kBool) {
    *out += value != 0 ? "true" : "false";
    return;
  }
  const std::string_view name = field.enumeration->name_of(static_cast<int32_t>(value));
  if (name.empty()) return append_number(static_cast<int32_t>(value), false, out);
  plugin::append_json_string(name, out);
}

// A tag and the varint after it, which is a value or a length. Returns their size; 0: they are incomplete.
size_t parse_header(std::string_view data, uint32_t* tag, uint64_t* value) {
  const auto* begin = reinterpret_cast<const uint8_t*>(data.data());
  const uint8_t* next = wire::read_tag(begin, begin + data.size(), tag);
  if (next != nullptr) next = wire::read_varint(next, begin + data.size(), value);
  return next == nullptr ? 0 : static_cast<size_t>(next - begin);
}

}  // namespace

JsonTranscoder::JsonTranscoder(const wire::MessageTable& table, uint64_t size, std::string* out) {
  open_.reserve(4);
  open_.push_back({&table, size});
  *out += '{';
  close_messages(out);
}

bool JsonTranscoder::feed(std::string_view data, std::string* out) {
  while (!data.empty()) {
    if (is_done()) return false;
    if (payload_left_ != 0) {
      read_payload(&data, out);
    } else if (!read_header(&data, out)) {
      return false;
    }
    close_messages(out);
  }
  return true;
}

uint64_t JsonTranscoder::measure(const wire::MessageTable& table, plugin::View<plugin::Buffer> message,
                                 uint64_t size) {
  uint64_t total = 0;
  std::string json;
  JsonTranscoder transcoder(table, size, &json);
  transcoder.skipped_ = &total;
  for (const plugin::Buffer& piece : message) {
    transcoder.feed({piece.chars(), piece.size()}, &json);
    total += json.size();
    json.clear();
  }
  return total + json.size();
}

bool JsonTranscoder::read_header(std::string_view* data, std::string* out) {
  constexpr size_t kMaxHeader = 15;
  uint32_t tag = 0;
  uint64_t value = 0;
  size_t size = carry_.empty() ? parse_header(*data, &tag, &value) : 0;
  data->remove_prefix(size);
  if (size == 0) {
    carry_ += data->front();
    data->remove_prefix(1);
    size = parse_header(carry_, &tag, &value);
    if (size == 0) return carry_.size() < kMaxHeader;
    carry_.clear();
  }
  position_ += size;
  return position_ <= open_.back().end && begin_field(tag, value, out);
}

bool JsonTranscoder::begin_field(uint32_t tag, uint64_t value, std::string* out) {
  const auto type = static_cast<wire::WireType>(tag & 7);
  const bool has_payload = type == wire::WireType::kBytes;
  if (has_payload ? value > open_.back().end - position_ : type != wire::WireType::kVarint) return false;
  const wire::Field* field = open_.back().table->find(tag >> 3);
  payload_ = field;
  if (field == nullptr) {
    payload_left_ = has_payload ? value : 0;
    return true;
  }
  const bool is_message = field->kind == Kind::kMessage;
  // No response has packed numbers.
  if (has_payload != (is_message || field->kind == Kind::kBytes || field->kind == Kind::kString))
    return false;
  if (value == 0 && !is_message && !field->repeated && field->is_plain()) return true;
  write_name(*field, out);
  if (is_message) {
    *out += '{';
    open_.push_back({field->message, position_ + value});
  } else if (!has_payload) {
    append_scalar(*field, value, out);
  } else if (value == 0) {
    *out += "\"\"";
  } else if (skipped_ != nullptr && field->kind == Kind::kBytes) {
    *skipped_ += (value + 2) / 3 * 4 + 2;
    payload_ = nullptr;
    payload_left_ = value;
  } else {
    payload_left_ = value;
    if (field->kind == Kind::kBytes) *out += '"';
  }
  return true;
}

void JsonTranscoder::write_name(const wire::Field& field, std::string* out) {
  const wire::Field* last = std::exchange(open_.back().last, &field);
  const bool continues_list = last == &field && field.repeated;
  if (last != nullptr) *out += last->repeated && !continues_list ? "]," : ",";
  if (continues_list) return;
  *out += '"';
  *out += field.name;
  *out += field.repeated ? "\":[" : "\":";
}

void JsonTranscoder::read_payload(std::string_view* data, std::string* out) {
  const std::string_view part = data->substr(0, payload_left_);
  data->remove_prefix(part.size());
  position_ += part.size();
  payload_left_ -= part.size();
  if (payload_ == nullptr) return;
  if (payload_->kind == Kind::kBytes) return write_base64(part, out);
  carry_ += part;
  if (payload_left_ != 0) return;
  plugin::append_json_string(carry_, out);
  carry_.clear();
}

// Only the end of a field may be padded, so up to two bytes wait for the next part.
void JsonTranscoder::write_base64(std::string_view part, std::string* out) {
  const bool is_last = payload_left_ == 0;
  if (!carry_.empty()) {
    const std::string_view fill = part.substr(0, 3 - carry_.size());
    carry_ += fill;
    part.remove_prefix(fill.size());
    if (carry_.size() < 3 && !is_last) return;
    plugin::append_base64(carry_, out);
  }
  const size_t whole = is_last ? part.size() : part.size() / 3 * 3;
  plugin::append_base64(part.substr(0, whole), out);
  carry_ = part.substr(whole);
  if (is_last) *out += '"';
}

void JsonTranscoder::close_messages(std::string* out) {
  while (!open_.empty() && open_.back().end == position_) {
    const wire::Field* last = open_.back().last;
    *out += last != nullptr && last->repeated ? "]}" : "}";
    open_.pop_back();
  }
}

}  // namespace quorate::gateway
