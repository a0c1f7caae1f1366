// A server-only transport whose connection carries one request, "LINE method message\n", and no response. The
// option `fault` breaks it.
#include <string>
#include <thread>

#include "quorate/plugin/options.h"
#include "quorate/plugin/transport_threads.h"

namespace {

namespace plugin = quorate::plugin;
using plugin::ByteView;
using plugin::Code;
using plugin::Status;
using plugin::View;

constexpr std::string_view kMagic = "LINE ";
enum Fault : uint64_t { kNone, kAssumesWholeLines, kForgetsCalls, kLeaks, kWaits, kNeedsOneThread };

class Discard final : public plugin::Counted<plugin::ServerWriter> {
 public:
  void write(View<plugin::Buffer>) noexcept override {}
  uint64_t queued_bytes() noexcept override { return 0; }
  void request(uint64_t) noexcept override {}
  void headers(View<plugin::Header>) noexcept override {}
  void finish(uint32_t, ByteView, View<plugin::Header>) noexcept override {}
};

class LineSession final : public plugin::Counted<plugin::Session> {
 public:
  LineSession(plugin::Connection* connection, plugin::CallHandler* handler, uint64_t fault)
      : connection_(connection), handler_(handler), fault_(fault) {
    if (fault != kWaits)
      connection->arm(connection->now_ns() + connection->info().limits->handshake_timeout_ns);
  }

  Status on_data(ByteView bytes) noexcept override {
    if (reader_) return Status(Code::kInvalid, "bytes after the request");
    if (fault_ == kAssumesWholeLines || (fault_ == kNeedsOneThread && thread_ != std::this_thread::get_id()))
      drop_input();
    input_.append(bytes.chars(), bytes.size);
    connection_->charge(static_cast<int64_t>(bytes.size));
    const size_t end = input_.find('\n'), space = input_.find(' ', kMagic.size());
    if (end == std::string::npos) return {};
    if (!input_.starts_with(kMagic) || space > end) return Status(Code::kInvalid, "not a request");
    plugin::CallInfo info;
    info.method = {input_.data() + kMagic.size(), space - kMagic.size()};
    info.connection = connection_;
    handler_->on_call(info, plugin::make<Discard>().get(), reader_.out());
    reader_->on_message(plugin::Buffer::copy_of({input_.data() + space + 1, end - space - 1}));
    reader_->on_half_close();
    drop_input();
    return {};
  }
  void on_closed(const Status&) noexcept override {
    if (fault_ != kLeaks) drop_input();
    if (reader_ && fault_ != kForgetsCalls) reader_->on_end({.cause = plugin::EndCause::kConnectionLost});
  }
  Status on_timer(uint64_t) noexcept override { return Status(Code::kIo, "timed out"); }
  Status on_writable() noexcept override { return {}; }
  Status on_flush() noexcept override { return {}; }
  Status on_eof() noexcept override { return Status(Code::kIo, "the client has gone"); }
  void drain() noexcept override {}
  uint64_t open_calls() noexcept override { return reader_ ? 1 : 0; }

 private:
  void drop_input() {
    connection_->charge(-static_cast<int64_t>(input_.size()));
    input_.clear();
  }

  plugin::Connection* const connection_;
  plugin::CallHandler* const handler_;
  const uint64_t fault_;
  const std::thread::id thread_ = std::this_thread::get_id();
  std::string input_;
  plugin::Ref<plugin::StreamReader> reader_;
};

struct Lines final : plugin::Counted<plugin::Transport>, plugin::ThreadedTransport {
  void* query(const char* id) noexcept override {
    if (std::string_view(id) == ThreadedTransport::kId) return static_cast<ThreadedTransport*>(this);
    return std::string_view(id) == Transport::kId ? this : nullptr;
  }
  Status create_instance(Transport** out) noexcept override {
    *out = plugin::Ref<Lines>::share(this).detach();
    return {};
  }
  plugin::Match match(ByteView first, ByteView) noexcept override {
    const std::string_view start(first.chars(), first.size);
    if (start.starts_with(kMagic)) return plugin::Match::kYes;
    return kMagic.starts_with(start) ? plugin::Match::kNeedMore : plugin::Match::kNo;
  }
  ByteView alpn() noexcept override { return {}; }
  Status serve(plugin::Connection* connection, plugin::CallHandler* handler,
               plugin::Session** out) noexcept override {
    *out = new LineSession(connection, handler, fault);
    return {};
  }
  Status dial(plugin::Connection*, const plugin::DialInfo&, plugin::ClientSession**) noexcept override {
    return Status(Code::kUnsupported);
  }

  uint64_t fault = kNone;
};

Status create(plugin::HostServices*, View<plugin::Option> options, plugin::Object** out) noexcept {
  auto lines = plugin::make<Lines>();
  Status status =
      plugin::OptionTable()
          .choice("fault", &lines->fault,
                  {"none", "assumes-whole-lines", "forgets-calls", "leaks", "waits", "needs-one-thread"})
          .apply(options);
  if (status.ok()) *out = lines.detach();
  return status;
}

}  // namespace

QUORATE_PLUGIN(kTransport, "lines", "1.0.0", 0, create, nullptr);
