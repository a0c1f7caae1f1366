// transport-http: HTTP/1.1 and WebSocket, server side. See README.md.
#include <memory>
#include <string_view>

#include "quorate/plugin/abi.h"
#include "quorate/plugin/http.h"
#include "quorate/plugin/options.h"
#include "quorate/plugin/transport_threads.h"
#include "session.h"

namespace quorate::http {
namespace {

using plugin::ByteView;
using plugin::Match;
using plugin::Status;

constexpr std::string_view kAlpn = "http/1.1";

class Transport final : public plugin::Counted<plugin::Transport>,
                        public plugin::HttpTransport,
                        public plugin::ThreadedTransport {
 public:
  explicit Transport(std::shared_ptr<plugin::Intake> intake = std::make_shared<plugin::Intake>())
      : intake_(std::move(intake)) {}

  void* query(const char* id) noexcept override {
    const std::string_view wanted(id);
    if (wanted == plugin::ThreadedTransport::kId) return static_cast<plugin::ThreadedTransport*>(this);
    if (wanted == plugin::HttpTransport::kId) return static_cast<plugin::HttpTransport*>(this);
    return wanted == plugin::Transport::kId ? static_cast<plugin::Transport*>(this) : nullptr;
  }
  // A method in capitals and a space, except for PRI, which begins HTTP/2.
  Match match(ByteView first_bytes, ByteView alpn) noexcept override {
    constexpr size_t kMaxMethod = 20;
    if (!alpn.empty() && as_text(alpn) != kAlpn) return Match::kNo;
    const std::string_view start = as_text(first_bytes).substr(0, kMaxMethod);
    const size_t end = start.find_first_not_of("ABCDEFGHIJKLMNOPQRSTUVWXYZ");
    if (end == std::string_view::npos) return start.size() < kMaxMethod ? Match::kNeedMore : Match::kNo;
    return end != 0 && start[end] == ' ' && start.substr(0, end) != "PRI" ? Match::kYes : Match::kNo;
  }
  ByteView alpn() noexcept override { return {kAlpn.data(), kAlpn.size()}; }
  // The listener serves no HTTP: the session reports that to the client.
  Status serve(plugin::Connection* connection, plugin::CallHandler*,
               plugin::Session** out) noexcept override {
    return serve_http(connection, nullptr, nullptr, out);
  }
  Status serve_http(plugin::Connection* connection, plugin::CallHandler*, plugin::HttpHandler* requests,
                    plugin::Session** out) noexcept override {
    return plugin::guarded([&] {
      *out = new Session(connection, requests, intake_);
      return Status();
    });
  }
  Status dial(plugin::Connection*, const plugin::DialInfo&, plugin::ClientSession**) noexcept override {
    return Status(plugin::Code::kUnsupported,
                  "transport-http cannot call other members; name transport-grpc as [peer] transport");
  }
  Status create_instance(plugin::Transport** out) noexcept override {
    return plugin::guarded([&] {
      *out = new http::Transport(intake_->for_another_thread());
      return Status();
    });
  }

 private:
  const std::shared_ptr<plugin::Intake> intake_;
};

Status check(plugin::View<plugin::Option> given) noexcept {
  return plugin::guarded([&] { return plugin::OptionTable().apply(given); });
}

Status create(plugin::HostServices*, plugin::View<plugin::Option> given, plugin::Object** out) noexcept {
  return plugin::guarded([&] {
    Status status = check(given);
    if (status.ok()) *out = static_cast<plugin::Transport*>(new Transport);
    return status;
  });
}

}  // namespace
}  // namespace quorate::http

QUORATE_PLUGIN(kTransport, "http", "1.0.0", 0, quorate::http::create, quorate::http::check);
