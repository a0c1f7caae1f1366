#include "host/serve/source_dialer.h"

#include "base/limits.h"
#include "libs/settings/config_file.h"
#include "libs/settings/source_flags.h"

namespace quorate::host {
namespace {

using plugin::ByteView;
using plugin::Code;
using plugin::Ref;
using plugin::Status;

constexpr uint64_t kTimeoutNs = 2'000'000'000;  // of a dial
constexpr uint64_t kMaxPageTimeoutNs = 8'000'000'000;
constexpr std::string_view kPageTimedOut = "timed out";
constexpr size_t kMaxPageBytes = 16u << 20;

// One GET. With HTTP/1.0 the body is not chunked, and ends with the connection.
class MetricsSession final : public plugin::Counted<plugin::ClientSession> {
 public:
  MetricsSession(plugin::Connection* connection, ByteView authority, std::shared_ptr<std::string> response,
                 uint64_t timeout_ns)
      : connection_(connection), response_(std::move(response)) {
    const std::string request =
        "GET /metrics HTTP/1.0\r\nHost: " + std::string(authority.chars(), authority.size) + "\r\n\r\n";
    const plugin::Buffer bytes = plugin::Buffer::copy_of({request.data(), request.size()});
    connection_->send({&bytes, 1});
    connection_->arm(connection_->now_ns() + timeout_ns);
  }

  Status on_data(ByteView bytes) noexcept override {
    if (response_->size() + bytes.size > kMaxPageBytes) return {Code::kInvalid, "the page is too large"};
    response_->append(bytes.chars(), bytes.size);
    return {};
  }
  Status on_writable() noexcept override { return {}; }
  Status on_flush() noexcept override { return {}; }
  Status on_timer(uint64_t) noexcept override { return {Code::kRetryable, kPageTimedOut}; }
  Status on_eof() noexcept override {
    connection_->close(plugin::CloseMode::kGraceful);
    return {};
  }
  void on_closed(const Status&) noexcept override {}
  void drain() noexcept override { connection_->close(plugin::CloseMode::kAbort); }
  uint64_t open_calls() noexcept override { return 0; }
  Status open_call(const plugin::CallInfo&, plugin::StreamReader*, plugin::ClientWriter**) noexcept override {
    return Status(Code::kUnsupported);
  }

 private:
  plugin::Connection* const connection_;
  const std::shared_ptr<std::string> response_;
};

class MetricsTransport final : public plugin::Counted<plugin::Transport> {
 public:
  plugin::Match match(ByteView, ByteView) noexcept override { return plugin::Match::kNo; }
  ByteView alpn() noexcept override { return {"http/1.1", 8}; }
  Status serve(plugin::Connection*, plugin::CallHandler*, plugin::Session**) noexcept override {
    return Status(Code::kUnsupported);
  }
  Status dial(plugin::Connection* connection, const plugin::DialInfo& info,
              plugin::ClientSession** out) noexcept override {
    *out = new MetricsSession(connection, info.authority, response, timeout_ns);
    return {};
  }

  const std::shared_ptr<std::string> response = std::make_shared<std::string>();
  uint64_t timeout_ns = 0;
};

// Go's servers may end TLS without its closing message, so a whole header counts for more than `closed`.
Status body_of(const std::string& response, const Status& closed, std::string* body) {
  const size_t header_end = response.find("\r\n\r\n");
  if (header_end == response.npos || !response.starts_with("HTTP/1.") || header_end < 12)
    return closed.ok() ? Status(Code::kInvalid, "the response is not HTTP/1") : closed;
  if (response.compare(8, 4, " 200") != 0) return {Code::kInvalid, "HTTP status " + response.substr(9, 3)};
  // Both servers end the page with a complete line. A timeout may have cut it between two.
  if (closed.text() == kPageTimedOut) return closed;
  if (!response.ends_with('\n')) return {Code::kRetryable, "the page was cut short"};
  *body = response.substr(header_end + 4);
  return {};
}

}  // namespace

Status HostSourceDialer::open(const Config& config, const PluginsConfig& plugin_config, Plugins* plugins,
                              const std::vector<Ref<plugin::Transport>>& transports, bool check_only) {
  if (config.node.standby.urls.empty()) return {};
  password_file_ = config.standby_password_file;
  grpc_ = find_grpc(transports);
  if (grpc_ == nullptr) return {Code::kInvalid, "--standby-of needs transport-grpc; add it to plugins.toml"};
  const std::optional<PluginRequest> tls = source_tls_plugin(config);
  if (!tls) return {};
  Status status = plugins->create_again(plugin_config, *tls, &tls_);
  if (status.code() == Code::kNotFound)
    return {Code::kInvalid, "--standby-of: an https URL needs the plugin auth-tls in plugins.toml"};
  if (status.ok()) status = channel_.open(tls_.get(), check_only);
  return with_standby_flag_names(status);
}

void HostSourceDialer::use(Executor* executor, Net* net) {
  executor_ = executor;
  net_ = net;
}

void HostSourceDialer::stop() { net_ = nullptr; }

PeerDialer HostSourceDialer::dialer_for(plugin::Transport* transport) const {
  PeerLimits limits{.budget = 4 * kRequestCeilingBytes, .dial_timeout_ns = kTimeoutNs};
  limits.transport.max_receive_message = 2 * kRequestCeilingBytes;
  // etcd closes a connection that pings while it has no call. The standby's own requests find a dead one.
  limits.transport.keepalive_interval_ns = limits.transport.keepalive_min_time_ns = 0;
  PeerDialer dialer(executor_, transport, limits, transport == grpc_ ? "the gRPC transport" : "HTTP");
  dialer.use(net_);
  dialer.remember_in(slow_);
  dialer.secure_with(channel_.get());
  return dialer;
}

void HostSourceDialer::dial(const std::string& url, plugin::Lane lane, plugin::DialEvents* events,
                            Connected connected, Closed closed) {
  dialer_for(grpc_).dial(url, lane, events, std::move(connected), std::move(closed));
}

std::string HostSourceDialer::reread_password() { return read_line_file(password_file_).value_or(""); }

void HostSourceDialer::fetch_metrics(const std::string& url, Fetched done) {
  const auto transport = plugin::make<MetricsTransport>();
  transport->timeout_ns = *page_timeout_ns_;
  const auto shared = std::make_shared<Fetched>(std::move(done));
  dialer_for(transport.get())
      .dial(
          url, plugin::Lane::kBulk, nullptr,
          [shared](const Status& status, plugin::ClientSession*) {
            if (!status.ok()) (*shared)(status, {});
          },
          [shared, transport, timeout_ns = page_timeout_ns_](const Status& why) {
            if (why.text() == kPageTimedOut)
              *timeout_ns = std::min(2 * transport->timeout_ns, kMaxPageTimeoutNs);
            std::string page;
            const Status status = body_of(*transport->response, why, &page);
            (*shared)(status, page);
          });
}

}  // namespace quorate::host
