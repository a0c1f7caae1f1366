// A request with its whole body, and the way to respond to it: at once, later, or as a stream.
//
//   router.add(ListenerRole::kClient, "/slow", [](plugin::Ref<Exchange> exchange) {
//     start_work([exchange](std::string result) { exchange->respond(200, kJson, result); });
//   });
//
// Keep the Ref for as long as you need it. Once the response is complete or the client has left, the methods
// that respond do nothing. [loop]
#pragma once

#include <functional>
#include <string>
#include <string_view>
#include <vector>

#include "flow/account.h"
#include "gateway/request.h"
#include "quorate/base/function.h"

namespace quorate::gateway {

class Exchange;
using Handler = std::function<void(plugin::Ref<Exchange>)>;

class Exchange final : public plugin::Counted<plugin::HttpReader> {
 public:
  // For the router: reads the body, then calls `handler`, which must outlive the connection.
  static plugin::HttpReader* start(const Request& request, plugin::HttpWriter* writer,
                                   const Handler* handler);

  const std::string& method() const { return method_; }  // HEAD is not turned into GET
  const std::string& path() const { return path_; }      // percent-decoded
  const std::string& query() const { return query_; }    // as sent; see parse_form()
  // The decoded values of a query parameter, in order. "?verbose" has one, which is empty.
  std::vector<std::string> parameter(std::string_view name) const;
  // The first header of that name (lower case), or empty.
  std::string_view header(std::string_view name) const;
  const std::string& authority() const { return authority_; }
  std::string_view body() const { return {body_.chars(), body_.size()}; }
  // Null once the request has ended.
  plugin::Connection* connection() const { return connection_; }
  // As Request::needs_token.
  bool needs_token() const { return needs_token_; }
  // False once the response is complete or the client has left.
  bool is_open() const { return static_cast<bool>(writer_); }

  // A complete response. It is held in memory and counts against the connection's budget (24 MiB); stream a
  // larger one. An empty `content_type` sends none.
  void respond(uint32_t status, std::string_view content_type, std::string_view body, Fields fields = {});
  // Plain text with a newline appended, as Go's http.Error sends it.
  void respond_text(uint32_t status, std::string_view message, Fields fields = {});

  // A streamed response: begin(), which sends the head at once, any number of write(), then finish().
  void begin(uint32_t status, std::string_view content_type, Fields fields = {});
  void write(std::string_view chunk);
  void write_shared(const plugin::Buffer& chunk);  // without a copy
  void finish();
  void abort();  // the client sees an incomplete response
  // The client is behind. Write no more until the on_writable callback runs.
  bool is_congested() const;
  void set_on_writable(UniqueFunction<void()> callback);

  // Runs once if the request ends before its response is complete; never from within a method of this class.
  void set_on_cancel(UniqueFunction<void()> callback);

 private:
  Exchange(const Request& request, plugin::HttpWriter* writer, const Handler* handler);
  bool charge(uint64_t size);

  uint64_t find_message_end(plugin::ByteView) noexcept override { return 0; }
  void on_headers(plugin::View<plugin::Header>) noexcept override {}
  void on_message(plugin::Buffer message) noexcept override;
  void on_half_close() noexcept override;
  void on_writable() noexcept override;
  void on_end(const plugin::End& end) noexcept override;

  const Handler* handler_;
  plugin::Ref<plugin::HttpWriter> writer_;
  plugin::Connection* connection_;
  std::string method_, path_, query_, authority_, allow_origin_;
  Form headers_;
  plugin::Buffer body_;
  UniqueFunction<void()> on_cancel_, on_writable_;
  flow::Reservation memory_{flow::account_of(connection_)};
  bool needs_token_;
};

}  // namespace quorate::gateway
