#include "gateway/request.h"

#include <boost/container/small_vector.hpp>
#include <charconv>

namespace quorate::gateway {

std::string_view Request::header(std::string_view name) const {
  for (const plugin::Header& header : head.headers)
    if (as_text(header.name) == name) return as_text(header.value);
  return {};
}

void send_head(plugin::HttpWriter* writer, std::string_view allow_origin, uint32_t status,
               std::span<const Field> fields, uint64_t body_size) {
  boost::container::small_vector<plugin::Header, 8> headers;
  const auto add = [&](std::string_view name, std::string_view value) {
    headers.push_back({as_bytes(name), as_bytes(value)});
  };
  if (!allow_origin.empty()) {
    add("access-control-allow-headers", "accept, content-type, authorization");
    add("access-control-allow-methods", "POST, GET, OPTIONS, PUT, DELETE");
    add("access-control-allow-origin", allow_origin);
    if (allow_origin != "*") add("vary", "Origin");
  }
  // Otherwise nginx holds back the events of a watch until its buffer is full.
  if (body_size == plugin::HttpWriter::kStreamed) add("x-accel-buffering", "no");
  for (const Field& field : fields) add(field.name, field.value);
  writer->respond(status, {headers.data(), headers.size()}, body_size);
}

void send_body(plugin::HttpWriter* writer, std::string_view body) {
  const plugin::Buffer copy = plugin::Buffer::copy_of(as_bytes(body));
  writer->write({&copy, 1});
}

void send_response(plugin::HttpWriter* writer, std::string_view allow_origin, uint32_t status,
                   std::span<const Field> fields, std::string_view body) {
  send_head(writer, allow_origin, status, fields, body.size());
  if (!body.empty()) send_body(writer, body);
  writer->finish();
}

void send_text(plugin::HttpWriter* writer, std::string_view allow_origin, uint32_t status,
               std::string_view message) {
  static constexpr Field kFields[] = {{"content-type", kPlainText}, {"x-content-type-options", "nosniff"}};
  send_response(writer, allow_origin, status, kFields, std::string(message) + "\n");
}

bool is_congested(plugin::Connection* connection, plugin::HttpWriter* writer) {
  const uint64_t mark = connection->info().limits->send_mark;
  return mark != 0 && writer->queued_bytes() > mark / 2;
}

bool percent_decode(std::string_view encoded, bool plus_is_space, std::string* out) {
  out->clear();
  for (size_t i = 0; i < encoded.size(); ++i) {
    if (encoded[i] != '%') {
      *out += plus_is_space && encoded[i] == '+' ? ' ' : encoded[i];
      continue;
    }
    if (encoded.size() - i < 3) return false;
    uint8_t byte = 0;
    const char* digits = encoded.data() + i + 1;
    if (std::from_chars(digits, digits + 2, byte, 16).ptr != digits + 2) return false;
    *out += static_cast<char>(byte);
    i += 2;
  }
  return true;
}

Form parse_form(std::string_view encoded) {
  constexpr size_t kMaxPairs = 1000;  // each takes far more memory than its two bytes of input
  Form form;
  while (!encoded.empty() && form.size() < kMaxPairs) {
    const std::string_view pair = encoded.substr(0, encoded.find('&'));
    encoded.remove_prefix(std::min(pair.size() + 1, encoded.size()));
    const std::string_view name = pair.substr(0, pair.find('='));
    const std::string_view value = pair.substr(std::min(name.size() + 1, pair.size()));
    if (pair.empty()) continue;
    auto& decoded = form.emplace_back();
    if (!percent_decode(name, true, &decoded.first) || !percent_decode(value, true, &decoded.second))
      form.pop_back();
  }
  return form;
}

}  // namespace quorate::gateway
