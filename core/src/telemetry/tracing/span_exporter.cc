#include "telemetry/tracing/span_exporter.h"

#include <algorithm>
#include <string>
#include <utility>

#include "telemetry/log.h"
#include "telemetry/tracing/otlp.h"

namespace quorate::telemetry {

// Lives until the dialer has released it.
class SpanExporter::Connection final : public plugin::DialEvents {
 public:
  explicit Connection(SpanExporter* exporter) : exporter_(exporter) {}

  void on_connected(const plugin::Status& status, plugin::ClientSession* session) {
    if (!status.ok()) return on_closed(status);
    session_ = plugin::Ref<plugin::ClientSession>::share(session);
    if (exporter_ == nullptr) return abandon();
    if (is_ready()) exporter_->send();
  }
  void on_ready() noexcept override {
    has_handshake_ = true;
    if (exporter_ != nullptr && is_ready()) exporter_->send();
  }
  // An export that is in flight goes on, and the next one makes a new connection.
  void on_draining() noexcept override { is_draining_ = true; }
  void on_closed(const plugin::Status& why) {
    session_.reset();
    if (exporter_ != nullptr) exporter_->on_disconnected(why.ok() ? "the connection was closed" : why.text());
  }

  bool is_ready() const { return session_ && has_handshake_ && !is_draining_; }
  plugin::ClientSession& session() const { return *session_; }
  // The exporter is not called again. A graceful close would wait for a collector that hangs, and so delay a
  // stop. The dialer therefore aborts the connection, at the next dial or at the stop.
  void abandon() {
    exporter_ = nullptr;
    session_.reset();
  }

 private:
  SpanExporter* exporter_;
  plugin::Ref<plugin::ClientSession> session_;
  bool has_handshake_ = false, is_draining_ = false;
};

class SpanExporter::ExportCall final : public plugin::Counted<plugin::StreamReader> {
 public:
  explicit ExportCall(SpanExporter* exporter) : exporter_(exporter) {}

  plugin::Status start(plugin::ClientSession& session, const plugin::Buffer& request) {
    plugin::CallInfo info;
    info.method = {kExportMethod.data(), kExportMethod.size()};
    info.deadline_ns = exporter_->runtime_.executor->clock().monotonic_ns() + kTimeoutNs;
    if (plugin::Status status = session.open_call(info, this, writer_.out()); !status.ok()) return status;
    writer_->write({&request, 1});
    writer_->half_close();
    return {};
  }
  // The exporter is not called again.
  void abandon() {
    exporter_ = nullptr;
    if (const plugin::Ref<plugin::ClientWriter> writer = std::move(writer_)) writer->cancel();
  }

  void on_headers(plugin::View<plugin::Header>) noexcept override {}
  void on_message(plugin::Buffer message) noexcept override {
    rejected_ = rejected_spans({message.chars(), message.size()});
  }
  void on_half_close() noexcept override {}
  void on_writable() noexcept override {}
  void on_end(const plugin::End& end) noexcept override {
    constexpr size_t kMaxTextBytes = 512;
    writer_.reset();
    if (exporter_ == nullptr) return;
    if (end.cause == plugin::EndCause::kFinished && end.code == 0) return exporter_->on_exported(rejected_);
    const std::string_view text = std::string_view(end.text.chars(), end.text.size).substr(0, kMaxTextBytes);
    exporter_->fail("gRPC status " + std::to_string(end.code) + ": " + std::string(text));
  }

 private:
  SpanExporter* exporter_;
  plugin::Ref<plugin::ClientWriter> writer_;
  uint64_t rejected_ = 0;
};

SpanExporter::SpanExporter(const Runtime& runtime, Dialer& dialer, const TracingOptions& options)
    : runtime_(runtime), dialer_(dialer), options_(options) {}

SpanExporter::~SpanExporter() { close(); }

void SpanExporter::add(const Span& span) {
  if (state_ == State::kClosed || queue_.size() == kMaxQueued) {
    ++dropped_;
    return;
  }
  queue_.push_back(span);
  if (state_ == State::kIdle || (state_ == State::kGathering && queue_.size() == kMaxBatch)) schedule();
}

void SpanExporter::close() {
  if (state_ == State::kClosed) return;
  enter(State::kClosed, 0, nullptr);
  abandon();
  dropped_ += std::exchange(queue_, {}).size();
}

void SpanExporter::enter(State state, uint64_t delay_ns, Task task) {
  Executor& executor = *runtime_.executor;
  state_ = state;
  executor.cancel(timer_);
  timer_ = task ? executor.at(executor.clock().monotonic_ns() + delay_ns, std::move(task)) : 0;
}

void SpanExporter::schedule() {
  if (queue_.empty()) return enter(State::kIdle, 0, nullptr);
  enter(State::kGathering, queue_.size() >= kMaxBatch ? 0 : kBatchDelayNs, [this] { begin_export(); });
}

void SpanExporter::begin_export() {
  enter(State::kConnecting, kTimeoutNs, [this] { fail("the collector has not responded in time"); });
  if (connection_ && connection_->is_ready()) return send();
  abandon();
  const auto connection = connection_ = std::make_shared<Connection>(this);
  dialer_.dial(
      options_.url, plugin::Lane::kBulk, connection.get(),
      [connection](const plugin::Status& status, plugin::ClientSession* session) {
        connection->on_connected(status, session);
      },
      [connection](const plugin::Status& why) { connection->on_closed(why); });
}

void SpanExporter::send() {
  if (state_ != State::kConnecting) return;
  state_ = State::kExporting;  // under the same timeout
  in_flight_ = std::min(queue_.size(), kMaxBatch);
  const plugin::Buffer request = encode_export(options_, std::span(queue_).first(in_flight_));
  queue_.erase(queue_.begin(), queue_.begin() + static_cast<ptrdiff_t>(in_flight_));
  call_ = plugin::make<ExportCall>(this);
  if (const plugin::Status status = call_->start(connection_->session(), request); !status.ok())
    fail(status.text());
}

void SpanExporter::on_exported(uint64_t rejected) {
  rejected = std::min(rejected, in_flight_);
  dropped_ += rejected;
  exported_ += std::exchange(in_flight_, 0) - rejected;
  call_.reset();
  if (std::exchange(pause_ns_, 0) != 0)
    log_info(runtime_.log, "traces are exported again", {{"collector", options_.url}});
  schedule();
}

// A collector may close a connection that is idle, which is no outage.
void SpanExporter::on_disconnected(std::string_view why) {
  if (state_ == State::kConnecting || state_ == State::kExporting) return fail(why);
  abandon();
}

void SpanExporter::fail(std::string_view why) {
  if (pause_ns_ == 0) {
    log_warn(runtime_.log, "cannot export traces; check the collector and --distributed-tracing-address",
             {{"collector", options_.url}, {"error", why}});
  }
  abandon();
  pause_ns_ = std::clamp(2 * pause_ns_, kFirstPauseNs, kMaxPauseNs);
  enter(State::kPausing, pause_ns_, [this] { schedule(); });
}

void SpanExporter::abandon() {
  dropped_ += std::exchange(in_flight_, 0);
  if (const plugin::Ref<ExportCall> call = std::move(call_)) call->abandon();
  if (const std::shared_ptr<Connection> connection = std::move(connection_)) connection->abandon();
}

}  // namespace quorate::telemetry
