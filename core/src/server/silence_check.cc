#include "server/silence_check.h"

#include <string_view>
#include <utility>

#include "peer/methods.h"

namespace quorate::server {

// Lives until the dialer has released it.
class SilenceCheck::Connection final : public plugin::DialEvents {
 public:
  explicit Connection(SilenceCheck* check) : check_(check) {}

  void on_connected(plugin::ClientSession* session) {
    session_ = plugin::Ref<plugin::ClientSession>::share(session);
    if (check_ == nullptr) close();
  }
  void on_closed() { session_.reset(); }
  // The transport's handshake needs the member's process. The kernel or a TCP proxy only accepts the socket.
  void on_ready() noexcept override {
    if (check_ != nullptr) check_->on_response();
  }
  void on_draining() noexcept override {}
  void close() {
    check_ = nullptr;
    if (const auto session = std::exchange(session_, {})) session->drain();
  }

 private:
  SilenceCheck* check_;
  plugin::Ref<plugin::ClientSession> session_;
};

SilenceCheck::SilenceCheck(Executor& executor, Dialer& dialer, std::vector<MemberInfo> members, Done done)
    : executor_(executor), dialer_(dialer), members_(std::move(members)), done_(std::move(done)) {
  after(0, [this] { dial_all(); });
}

SilenceCheck::~SilenceCheck() {
  executor_.cancel(timer_);
  close_connections();
}

// It counts rounds and reads no clock, so that a pause of this process is not taken for silence.
void SilenceCheck::dial_all() {
  constexpr int kRounds = 10;
  constexpr uint64_t kRoundNs = 500'000'000;
  if (rounds_++ == kRounds) return finish(true);
  after(kRoundNs, [this] { dial_all(); });
  for (const MemberInfo& member : members_) {
    for (const std::string& url : member.peer_urls) {
      const auto connection = connections_.emplace_back(std::make_shared<Connection>(this));
      dialer_.dial(
          url, plugin::Lane::kControl, connection.get(),
          [connection](const plugin::Status& status, plugin::ClientSession* session) {
            if (status.ok()) connection->on_connected(session);
          },
          [connection](const plugin::Status&) { connection->on_closed(); });
    }
  }
}

// A handshake does not name its sender before its first message. In doubt, nobody is taken for silent.
void SilenceCheck::on_call(const plugin::CallInfo& info) {
  if (info.connection != nullptr && info.connection->info().role == plugin::ListenerRole::kPeer &&
      std::string_view(info.method.chars(), info.method.size) == peer::kHelloMethod)
    on_response();
}

// A transport is on the stack, so the rest waits for the next loop iteration.
void SilenceCheck::on_response() {
  if (done_) after(0, [this] { finish(false); });
}

void SilenceCheck::after(uint64_t ns, Task task) {
  executor_.cancel(timer_);
  timer_ = executor_.at(executor_.clock().monotonic_ns() + ns, std::move(task));
}

void SilenceCheck::finish(bool is_silent) {
  timer_ = 0;
  close_connections();
  std::exchange(done_, nullptr)(is_silent);
}

void SilenceCheck::close_connections() {
  for (const auto& connection : std::exchange(connections_, {})) connection->close();
}

}  // namespace quorate::server
