#include "peer/acceptor.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "peer/frame.h"
#include "peer/methods.h"
#include "peer/sealed.h"

namespace quorate::peer {
namespace {

using api::GrpcCode;
using api::RpcError;
using plugin::Ref;

// Frames under way on one stream before the other side must wait: the handling is quick, so this only bounds
// what one turn of the loop may have to handle.
constexpr uint64_t kFrameCredit = 64;

void finish(plugin::ServerWriter* writer, const RpcError& error) {
  writer->finish(static_cast<uint32_t>(error.grpc_code), {error.text.data(), error.text.size()}, {});
}

}  // namespace

class Acceptor::Stream : public plugin::Counted<plugin::StreamReader> {
 public:
  Stream(Acceptor* owner, const plugin::CallInfo& info, plugin::ServerWriter* writer)
      : owner_(owner),
        writer_(Ref<plugin::ServerWriter>::share(writer)),
        connection_(Ref<plugin::Connection>::share(info.connection)) {
    owner_->streams_.insert(this);
  }
  void on_headers(plugin::View<plugin::Header>) noexcept override {}
  void on_half_close() noexcept override {}
  void on_writable() noexcept override {}
  void on_end(const plugin::End&) noexcept override { leave(); }

  void finish_with(const RpcError& error) {
    auto keep = Ref<Stream>::share(this);
    finish(writer_.get(), error);
    leave();
  }
  void abort() { connection_->close(plugin::CloseMode::kAbort); }
  void forget() { owner_ = nullptr; }

 protected:
  ~Stream() override = default;
  virtual void leaving() {}
  void leave() {
    if (owner_ == nullptr) return;
    owner_->streams_.erase(this);
    leaving();
    owner_ = nullptr;
  }

  Acceptor* owner_;  // null: over
  Ref<plugin::ServerWriter> writer_;
  Ref<plugin::Connection> connection_;
};

class Acceptor::HelloStream final : public Stream {
 public:
  using Stream::Stream;

  void on_message(plugin::Buffer message) noexcept override {
    if (owner_ == nullptr) return;
    Hello hello;
    const uint64_t id = connection_->info().id;
    if (owner_->admitted_.count(id) != 0) {
      return finish_with({GrpcCode::kFailedPrecondition, "this connection has already sent its handshake"});
    }
    plugin::Buffer said;
    if (!open_question(kHelloMethod, message, &said)) {
      return finish_with({GrpcCode::kDataLoss, "the handshake has a wrong checksum"});
    }
    if (!decode({said.chars(), said.size()}, &hello)) {
      return finish_with({GrpcCode::kInvalidArgument, "the handshake is malformed"});
    }
    Welcome welcome;
    if (auto error = owner_->hooks_.on_hello(hello, &welcome)) return finish_with(*error);
    if (owner_ == nullptr) return;
    owner_->admitted_[id] = {hello.from, hello.boot, connection_.get()};
    admitted_ = true;
    const std::string bytes = encode(welcome);
    const Sealed reply = seal_question(kHelloMethod, plugin::Buffer::copy_of({bytes.data(), bytes.size()}));
    writer_->write({reply.data(), reply.size()});
  }

 protected:
  void leaving() override {
    auto at = admitted_ ? owner_->admitted_.find(connection_->info().id) : owner_->admitted_.end();
    if (at == owner_->admitted_.end()) return;
    const MemberId member = at->second.member;
    owner_->admitted_.erase(at);
    owner_->hooks_.on_left(member);
  }

 private:
  bool admitted_ = false;
};

class Acceptor::MessagesStream final : public Stream {
 public:
  MessagesStream(Acceptor* owner, const plugin::CallInfo& info, plugin::ServerWriter* writer, MemberId from)
      : Stream(owner, info, writer), from_(from) {
    writer_->request(kFrameCredit - 1);
  }

  void on_message(plugin::Buffer message) noexcept override {
    if (owner_ == nullptr) return;
    writer_->request(1);
    owner_->hooks_.on_traffic(from_, message.size(), 0);
    std::vector<raft::Message> messages;
    const char* error = nullptr;
    if (!read_frame(message, &messages, &error)) {
      owner_->hooks_.on_damage(from_, error);
      return abort();
    }
    if (auto at = owner_->admitted_.find(connection_->info().id); at != owner_->admitted_.end())
      ++at->second.frames;
    for (raft::Message& m : messages) {
      if (owner_ == nullptr) return;
      owner_->hooks_.on_message(from_, std::move(m));
    }
  }
  void on_half_close() noexcept override { finish_with({}); }

 private:
  const MemberId from_;
};

class Acceptor::UnaryStream final : public Stream {
 public:
  UnaryStream(Acceptor* owner, const plugin::CallInfo& info, plugin::ServerWriter* writer, MemberId from)
      : Stream(owner, info, writer), from_(from), method_(info.method.chars(), info.method.size) {}

  void on_message(plugin::Buffer message) noexcept override {
    if (owner_ == nullptr || std::exchange(asked_, true)) return;
    auto self = Ref<UnaryStream>::share(this);
    owner_->hooks_.on_traffic(from_, message.size(), 0);
    plugin::Buffer question;
    if (!open_question(method_, message, &question)) {
      owner_->hooks_.on_damage(from_, "a call's checksum is wrong");
      return abort();
    }
    if (method_ == kReceivedMethod) return answer({}, encode_received(owner_->frames_of(*connection_)));
    const bool known = owner_->hooks_.on_request(
        {from_, method_, std::move(question)},
        [self](const RpcError& error, plugin::Buffer reply) { self->answer(error, std::move(reply)); });
    if (!known) answer({GrpcCode::kUnimplemented, "unknown method " + method_}, {});
  }
  void on_half_close() noexcept override {
    if (!asked_) finish_with({GrpcCode::kInvalidArgument, "the request has no message"});
  }

 private:
  void answer(const RpcError& error, plugin::Buffer reply) {
    if (owner_ == nullptr) return;
    owner_->hooks_.on_traffic(from_, 0, reply.size());
    const Sealed message = seal_answer(method_, error, std::move(reply));
    writer_->write({message.data(), message.size()});
    finish_with({});
  }

  const MemberId from_;
  const std::string method_;
  bool asked_ = false;
};

Acceptor::~Acceptor() {
  for (Stream* stream : streams_) stream->forget();
}

void Acceptor::on_call(const plugin::CallInfo& info, plugin::ServerWriter* writer,
                       plugin::StreamReader** out) {
  const std::string_view method(info.method.chars(), info.method.size);
  if (method == kHelloMethod) {
    *out = new HelloStream(this, info, writer);
    return;
  }
  auto at = admitted_.find(info.connection->info().id);
  if (at == admitted_.end()) {
    return finish(writer, {GrpcCode::kFailedPrecondition, "this connection has not sent a handshake"});
  }
  if (method == kMessagesMethod) {
    *out = new MessagesStream(this, info, writer, at->second.member);
  } else {
    *out = new UnaryStream(this, info, writer, at->second.member);
  }
}

uint64_t Acceptor::frames_of(plugin::Connection& connection) const {
  auto at = admitted_.find(connection.info().id);
  return at == admitted_.end() ? 0 : at->second.frames;
}

bool Acceptor::knows_another(MemberId member, uint64_t boot) const {
  return std::any_of(admitted_.begin(), admitted_.end(), [&](const auto& entry) {
    return entry.second.member == member && entry.second.boot != boot;
  });
}

void Acceptor::disconnect(MemberId member) {
  std::vector<Ref<plugin::Connection>> connections;
  for (const auto& [id, admission] : admitted_) {
    if (admission.member == member)
      connections.push_back(Ref<plugin::Connection>::share(admission.connection));
  }
  for (auto& connection : connections) connection->close(plugin::CloseMode::kAbort);
}

void Acceptor::stop(const RpcError& why) {
  std::vector<Ref<Stream>> streams;
  for (Stream* stream : streams_) streams.push_back(Ref<Stream>::share(stream));
  for (auto& stream : streams) stream->finish_with(why);
}

}  // namespace quorate::peer
