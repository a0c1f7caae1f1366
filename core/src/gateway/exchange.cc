#include "gateway/exchange.h"

namespace quorate::gateway {

plugin::HttpReader* Exchange::start(const Request& request, plugin::HttpWriter* writer,
                                    const Handler* handler) {
  auto* exchange = new Exchange(request, writer, handler);
  uint64_t size = sizeof(Exchange) + request.head.target.size + request.head.authority.size;
  for (const plugin::Header& header : request.head.headers)
    size += sizeof(Form::value_type) + header.name.size + header.value.size;
  exchange->charge(size);
  return exchange;
}

Exchange::Exchange(const Request& request, plugin::HttpWriter* writer, const Handler* handler)
    : handler_(handler),
      writer_(plugin::Ref<plugin::HttpWriter>::share(writer)),
      connection_(request.head.connection),
      method_(request.method),
      path_(request.path),
      query_(request.query),
      authority_(as_text(request.head.authority)),
      allow_origin_(request.allow_origin),
      needs_token_(request.needs_token) {
  headers_.reserve(request.head.headers.size);
  for (const plugin::Header& header : request.head.headers)
    headers_.emplace_back(as_text(header.name), as_text(header.value));
}

// False: the connection is over its budget, and the request is refused.
bool Exchange::charge(uint64_t size) {
  if (memory_.grow(size)) return true;
  respond_text(503, "the connection is over its memory budget; retry");
  return false;
}

std::vector<std::string> Exchange::parameter(std::string_view name) const {
  std::vector<std::string> values;
  for (auto& pair : parse_form(query_))
    if (pair.first == name) values.push_back(std::move(pair.second));
  return values;
}

std::string_view Exchange::header(std::string_view name) const {
  for (const auto& header : headers_)
    if (header.first == name) return header.second;
  return {};
}

void Exchange::respond(uint32_t status, std::string_view content_type, std::string_view body, Fields fields) {
  if (!is_open()) return;
  if (!content_type.empty()) fields.push_back({"content-type", content_type});
  send_response(writer_.get(), allow_origin_, status, fields, body);
  writer_.reset();
}

void Exchange::respond_text(uint32_t status, std::string_view message, Fields fields) {
  fields.push_back({"x-content-type-options", "nosniff"});
  respond(status, kPlainText, std::string(message) + "\n", std::move(fields));
}

void Exchange::begin(uint32_t status, std::string_view content_type, Fields fields) {
  if (!is_open()) return;
  if (!content_type.empty()) fields.push_back({"content-type", content_type});
  send_head(writer_.get(), allow_origin_, status, fields, plugin::HttpWriter::kStreamed);
}

void Exchange::write(std::string_view chunk) {
  if (is_open()) send_body(writer_.get(), chunk);
}

void Exchange::write_shared(const plugin::Buffer& chunk) {
  if (is_open()) writer_->write({&chunk, 1});
}

void Exchange::finish() {
  if (is_open()) std::exchange(writer_, nullptr)->finish();
}

void Exchange::abort() {
  if (is_open()) std::exchange(writer_, nullptr)->abort();
}

bool Exchange::is_congested() const { return is_open() && gateway::is_congested(connection_, writer_.get()); }

// A callback may hold a Ref to this object, so none is kept beyond on_end.
void Exchange::set_on_writable(UniqueFunction<void()> callback) {
  if (is_open()) on_writable_ = std::move(callback);
}

void Exchange::set_on_cancel(UniqueFunction<void()> callback) {
  if (is_open()) on_cancel_ = std::move(callback);
}

void Exchange::on_message(plugin::Buffer message) noexcept {
  if (is_open() && charge(message.size())) body_ = std::move(message);
}

void Exchange::on_half_close() noexcept {
  if (!is_open()) return;
  (*handler_)(plugin::Ref<Exchange>::share(this));
}

void Exchange::on_writable() noexcept {
  if (!is_open() || !on_writable_) return;
  UniqueFunction<void()> callback = std::exchange(on_writable_, nullptr);  // it may set another one
  callback();
  if (!on_writable_) on_writable_ = std::move(callback);
}

void Exchange::on_end(const plugin::End&) noexcept {
  const bool is_cancelled = is_open();
  writer_.reset();
  connection_ = nullptr;
  memory_ = {};
  on_writable_ = nullptr;
  UniqueFunction<void()> callback = std::exchange(on_cancel_, nullptr);
  if (is_cancelled && callback) callback();
}

}  // namespace quorate::gateway
