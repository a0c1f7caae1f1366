#include "support/virtual_client.h"

#include <utility>

namespace quorate::test {

using plugin::Ref;
using plugin::Status;

// ---- RemoteCall
// ------------------------------------------------------------------------------------------------

void RemoteCall::write(plugin::Buffer message) {
  if (ended) return;
  if (writer_) return writer_->write({&message, 1});
  waiting_.push_back(std::move(message));
}

void RemoteCall::half_close() {
  half_closed_ = true;
  if (writer_) writer_->half_close();
}

void RemoteCall::cancel(api::GrpcCode c, const std::string& why) {
  if (ended) return;
  auto writer = writer_;
  end(c, why);
  if (writer) writer->cancel();
}

void RemoteCall::on_message(plugin::Buffer message) noexcept {
  if (ended) return;
  if (on_answer) {
    on_answer({message.chars(), message.size()});
  } else {
    messages.emplace_back(message.chars(), message.size());
  }
  if (writer_ && !stops_reading) writer_->request(1);
}

void RemoteCall::on_end(const plugin::End& e) noexcept {
  if (ended) return;
  finished_ = e.cause == plugin::EndCause::kFinished;
  end(finished_ ? static_cast<api::GrpcCode>(e.code) : api::GrpcCode::kUnavailable,
      std::string(e.text.chars(), e.text.size));
}

void RemoteCall::end(api::GrpcCode c, std::string why) {
  ended = true;
  code = c;
  text = std::move(why);
  writer_.reset();
  waiting_.clear();
  on_answer = nullptr;
  if (auto over = std::exchange(on_over, nullptr)) over();
}

// ---- VirtualClient
// ---------------------------------------------------------------------------------------------

// Lives until the network lets go of it.
class VirtualClient::Connection final : public plugin::DialEvents,
                                        public std::enable_shared_from_this<Connection> {
 public:
  explicit Connection(VirtualClient* client) : client_(client) {}

  void dial(const std::string& url) {
    auto self = shared_from_this();
    client_->net_->dial(
        client_->from_, url, plugin::Lane::kControl, this,
        [self](const Status& status, plugin::ClientSession* session) {
          if (!status.ok()) return self->over(status.text());
          self->session_ = Ref<plugin::ClientSession>::share(session);
          self->start_waiting();
          if (self->client_ == nullptr) session->drain();
        },
        [self](const Status& why) {
          self->session_.reset();
          self->over(why.text());
        });
  }
  void on_ready() noexcept override {
    ready_ = true;
    start_waiting();
  }
  void on_draining() noexcept override { usable_ = false; }

  bool usable() const { return usable_; }
  void add(Ref<RemoteCall> call) {
    waiting_.push_back(std::move(call));
    start_waiting();
  }
  void abandon() {
    client_ = nullptr;
    usable_ = false;
    if (auto session = session_) session->drain();
  }

 private:
  void start_waiting() {
    if (!ready_ || !session_) return;
    for (Ref<RemoteCall>& call : std::exchange(waiting_, {}))
      VirtualClient::start(session_.get(), call.get());
  }
  void over(const char* why) {
    usable_ = false;
    for (Ref<RemoteCall>& call : std::exchange(waiting_, {})) {
      if (!call->ended) call->end(api::GrpcCode::kUnavailable, why);
    }
  }

  VirtualClient* client_;  // null: abandoned
  Ref<plugin::ClientSession> session_;
  std::vector<Ref<RemoteCall>> waiting_;
  bool ready_ = false;
  bool usable_ = true;
};

VirtualClient::VirtualClient(VirtualNet* net, VirtualNet::Caller from) : net_(net), from_(std::move(from)) {}

VirtualClient::~VirtualClient() {
  for (auto& [url, connection] : connections_) connection->abandon();
}

void VirtualClient::start(plugin::ClientSession* session, RemoteCall* call) {
  if (call->ended) return;
  plugin::CallInfo info;
  info.method = {call->method_.data(), call->method_.size()};
  info.deadline_ns = call->deadline_ns_;
  std::vector<plugin::Header> metadata;
  if (call->requires_leader) metadata.push_back({{"hasleader", 9}, {"true", 4}});
  if (!call->token.empty()) metadata.push_back({{"token", 5}, {call->token.data(), call->token.size()}});
  if (!call->traceparent.empty())
    metadata.push_back({{"traceparent", 11}, {call->traceparent.data(), call->traceparent.size()}});
  info.metadata = {metadata.data(), metadata.size()};
  if (Status s = session->open_call(info, call, call->writer_.out()); !s.ok()) {
    return call->end(api::GrpcCode::kUnavailable, s.text());
  }
  call->sent = true;
  for (const plugin::Buffer& message : std::exchange(call->waiting_, {})) call->writer_->write({&message, 1});
  if (call->half_closed_) call->writer_->half_close();
}

Ref<RemoteCall> VirtualClient::open(const std::string& url, std::string_view method, uint64_t patience_ns) {
  auto call = plugin::make<RemoteCall>();
  call->method_ = method;
  if (patience_ns != 0) {
    call->deadline_ns_ = from_.executor->clock().monotonic_ns() + patience_ns;
    from_.executor->at(call->deadline_ns_, [call] {
      call->cancel(api::GrpcCode::kDeadlineExceeded, "context deadline exceeded");
    });
  }
  // On the client's own loop, so that a caller may finish what it does with the call first.
  from_.executor->post([this, url, call] {
    auto& connection = connections_[url];
    if (!connection || !connection->usable()) {
      if (connection) connection->abandon();
      connection = std::make_shared<Connection>(this);
      connection->dial(url);
    }
    connection->add(call);
  });
  return call;
}

void VirtualClient::disconnect(const std::string& url) {
  auto at = connections_.find(url);
  if (at == connections_.end()) return;
  at->second->abandon();
  connections_.erase(at);
}

}  // namespace quorate::test
