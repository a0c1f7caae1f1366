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

std::string_view principal_of(plugin::Connection* connection) {
  const plugin::ByteView principal = connection->info().principal;
  return {principal.chars(), principal.size};
}

std::string_view sender_of(const plugin::CallInfo& info) {
  for (const plugin::Header& header : info.metadata) {
    if (std::string_view(header.name.chars(), header.name.size) == kSenderHeader)
      return {header.value.chars(), header.value.size};
  }
  return {};
}

}  // namespace

class Acceptor::Stream : public plugin::Counted<plugin::StreamReader> {
 public:
  Stream(Acceptor* owner, const plugin::CallInfo& info, plugin::ServerWriter* writer,
         std::shared_ptr<Admission> admission = nullptr)
      : owner_(owner),
        admission_(std::move(admission)),
        writer_(Ref<plugin::ServerWriter>::share(writer)),
        connection_(Ref<plugin::Connection>::share(info.connection)) {
    owner_->streams_.emplace(number_, this);
  }
  void on_headers(plugin::View<plugin::Header>) noexcept override {}
  void on_half_close() noexcept override {}
  void on_writable() noexcept override {}
  void on_end(const plugin::End&) noexcept override { leave(); }

  void finish_with(const RpcError& error) {
    if (owner_ == nullptr) return;
    auto keep = Ref<Stream>::share(this);
    finish(writer_.get(), error);
    leave();
  }
  void abort() { connection_->close(plugin::CloseMode::kAbort); }
  MemberId from() const { return admission_ ? admission_->member : MemberId(); }
  void forget() { owner_ = nullptr; }

 protected:
  ~Stream() override = default;
  virtual void leaving() {}
  void leave() {
    if (owner_ == nullptr) return;
    owner_->streams_.erase(number_);
    leaving();
    owner_ = nullptr;
  }

  Acceptor* owner_;  // null: over
  const uint64_t number_ = ++owner_->last_stream_;
  std::shared_ptr<Admission> admission_;  // null: a Hello that is not accepted
  Ref<plugin::ServerWriter> writer_;
  Ref<plugin::Connection> connection_;
};

class Acceptor::HelloStream final : public Stream {
 public:
  using Stream::Stream;

  void on_message(plugin::Buffer message) noexcept override {
    if (owner_ == nullptr) return;
    Hello hello;
    plugin::Buffer said;
    if (!open_question(kHelloMethod, message, &said)) {
      return finish_with({GrpcCode::kDataLoss, "the handshake has a wrong checksum"});
    }
    if (!decode({said.chars(), said.size()}, &hello)) {
      return finish_with({GrpcCode::kInvalidArgument, "the handshake is malformed"});
    }
    key_ = sender_name(hello);
    if (owner_->admitted_.contains(key_))
      return finish_with({GrpcCode::kFailedPrecondition, "this handshake is open already"});
    const plugin::ByteView remote = connection_->info().remote_address;
    const std::string_view address(remote.chars(), remote.size);
    hello.address = address.substr(0, address.rfind(':'));
    Welcome welcome;
    if (auto error = owner_->hooks_.on_hello(hello, &welcome)) return finish_with(*error);
    if (owner_ == nullptr) return;
    admission_ = std::make_shared<Admission>(
        Admission{hello.from, hello.boot, std::string(principal_of(connection_.get()))});
    owner_->admitted_[key_] = admission_;
    const std::string bytes = encode(welcome);
    const Sealed reply = seal_question(kHelloMethod, plugin::Buffer::copy_of({bytes.data(), bytes.size()}));
    writer_->write({reply.data(), reply.size()});
  }

 protected:
  void leaving() override {
    if (!admission_ || owner_->admitted_.erase(key_) == 0) return;
    // Frames of an earlier process must not arrive after the next one's Hello.
    if (admission_->messages != nullptr) admission_->messages->finish_with({});
    owner_->hooks_.on_left(from());
  }

 private:
  std::string key_;
};

class Acceptor::MessagesStream final : public Stream {
 public:
  MessagesStream(Acceptor* owner, const plugin::CallInfo& info, plugin::ServerWriter* writer,
                 std::shared_ptr<Admission> admission)
      : Stream(owner, info, writer, std::move(admission)) {
    admission_->messages = this;
    writer_->request(kFrameCredit - 1);
  }

  void on_message(plugin::Buffer message) noexcept override {
    if (owner_ == nullptr) return;
    writer_->request(1);
    owner_->hooks_.on_traffic(from(), message.size(), 0);
    std::vector<raft::Message> messages;
    const char* error = nullptr;
    if (!read_frame(message, &messages, &error)) {
      owner_->hooks_.on_damage(from(), error);
      return abort();
    }
    ++admission_->frames;
    for (raft::Message& m : messages) {
      if (owner_ == nullptr) return;
      owner_->hooks_.on_message(from(), std::move(m));
    }
  }
  void on_half_close() noexcept override { finish_with({}); }

 private:
  void leaving() override { admission_->messages = nullptr; }
};

class Acceptor::UnaryStream final : public Stream {
 public:
  UnaryStream(Acceptor* owner, const plugin::CallInfo& info, plugin::ServerWriter* writer,
              std::shared_ptr<Admission> admission)
      : Stream(owner, info, writer, std::move(admission)), method_(info.method.chars(), info.method.size) {}

  void on_message(plugin::Buffer message) noexcept override {
    if (owner_ == nullptr || std::exchange(asked_, true)) return;
    auto self = Ref<UnaryStream>::share(this);
    owner_->hooks_.on_traffic(from(), message.size(), 0);
    plugin::Buffer question;
    if (!open_question(method_, message, &question)) {
      owner_->hooks_.on_damage(from(), "a call's checksum is wrong");
      return abort();
    }
    if (method_ == kReceivedMethod) return answer({}, encode_received(admission_->frames));
    const bool known = owner_->hooks_.on_request(
        {from(), method_, std::move(question)},
        [self](const RpcError& error, plugin::Buffer reply) { self->answer(error, std::move(reply)); });
    if (!known) answer({GrpcCode::kUnimplemented, "unknown method " + method_}, {});
  }
  void on_half_close() noexcept override {
    if (!asked_) finish_with({GrpcCode::kInvalidArgument, "the request has no message"});
  }

 private:
  void answer(const RpcError& error, plugin::Buffer reply) {
    if (owner_ == nullptr) return;
    owner_->hooks_.on_traffic(from(), 0, reply.size());
    const Sealed message = seal_answer(method_, error, std::move(reply));
    writer_->write({message.data(), message.size()});
    finish_with({});
  }

  const std::string method_;
  bool asked_ = false;
};

Acceptor::~Acceptor() {
  for (const auto& [number, stream] : streams_) stream->forget();
}

void Acceptor::on_call(const plugin::CallInfo& info, plugin::ServerWriter* writer,
                       plugin::StreamReader** out) {
  const std::string_view method(info.method.chars(), info.method.size);
  if (method == kHelloMethod) {
    *out = new HelloStream(this, info, writer);
    return;
  }
  const auto at = admitted_.find(sender_of(info));
  const auto refuse = [writer](const char* why) { finish(writer, {GrpcCode::kFailedPrecondition, why}); };
  if (at == admitted_.end()) return refuse("the call names no open handshake");
  const std::shared_ptr<Admission> admission = at->second;
  if (admission->principal != principal_of(info.connection))
    return refuse("the call and its handshake came with different certificates");
  if (method == kMessagesMethod && admission->messages != nullptr)
    return refuse("the handshake has a stream of messages already");
  if (method == kMessagesMethod) {
    *out = new MessagesStream(this, info, writer, admission);
  } else {
    *out = new UnaryStream(this, info, writer, admission);
  }
}

bool Acceptor::knows_another(MemberId member, uint64_t boot) const {
  return std::any_of(admitted_.begin(), admitted_.end(), [&](const auto& entry) {
    return entry.second->member == member && entry.second->boot != boot;
  });
}

void Acceptor::disconnect(MemberId member) {
  std::vector<Ref<Stream>> streams;
  for (const auto& [number, stream] : streams_) {
    if (stream->from() == member) streams.push_back(Ref<Stream>::share(stream));
  }
  for (auto& stream : streams) stream->finish_with({});
}

void Acceptor::stop(const RpcError& why) {
  std::vector<Ref<Stream>> streams;
  for (const auto& [number, stream] : streams_) streams.push_back(Ref<Stream>::share(stream));
  for (auto& stream : streams) stream->finish_with(why);
}

}  // namespace quorate::peer
