#include "server/rpc/proxied_response.h"

#include <algorithm>
#include <cstring>
#include <deque>

#include "base/durations.h"
#include "peer/methods.h"
#include "server/rpc/own_call.h"
#include "server/rpc/pieces.h"
#include "server/rpc/service_context.h"
#include "wire/reader.h"

namespace quorate::server {
namespace {

constexpr uint64_t kMaxIdleNs = 300 * kSecond, kMaxIdleOverBudgetNs = 5 * kSecond;
constexpr uint64_t kMaxGatherNs = kSecond / 10;

// As a handle, `bytes` is the size of the response. As a request, it limits the part, and 0 cancels.
struct Part {
  uint64_t id = 0, bytes = 0;
};

// No protobuf message begins with a zero byte.
plugin::Buffer encode(const Part& part) {
  wire::Writer out;
  out.append(std::string_view("\0", 1));
  out.varint_field(1, part.id);
  out.varint_field(2, part.bytes);
  return out.take();
}

std::optional<Part> decode(const plugin::Buffer& message) {
  if (message.empty() || message.data()[0] != 0) return std::nullopt;
  Part part;
  wire::FieldReader fields(std::string_view(message.chars() + 1, message.size() - 1));
  while (fields.next()) {
    if (fields.number() == 1 && fields.is_varint()) part.id = fields.varint();
    if (fields.number() == 2 && fields.is_varint()) part.bytes = fields.varint();
  }
  return part;
}

api::RpcError response_lost() {
  return {api::GrpcCode::kUnavailable,
          "etcdserver: the request was executed, but the rest of its response did not come from the leader"};
}

// Its call owns it.
class Receiver : public std::enable_shared_from_this<Receiver> {
 public:
  Receiver(UnaryCall& call, MemberId sender, Part handle)
      : call_(call), is_context_alive_(call.context().scope().alive()), sender_(sender), handle_(handle) {}
  Receiver(const Receiver&) = delete;
  ~Receiver() {
    if (is_context_alive_.expired() || received_ == handle_.bytes) return;
    ServiceContext& context = call_.context();
    if (context.admin().stopping()) return;
    // Not from within the transport's call that has ended the client's.
    context.runtime().executor->post(context.scope().guard([&context, sender = sender_, id = handle_.id] {
      context.admin().call_member(sender, peer::kResponseMethod, encode({id, 0}), kSecond,
                                  [](const api::RpcError&, const plugin::Buffer&) {});
    }));
  }

  void begin(flow::Grant grant = {}) {
    if (!call_.flow().keep_request([again = later(&Receiver::begin)] { again({}); })) return;
    if (!call_.admit_response(handle_.bytes)) return;  // the leader would not keep it for long
    if (plugin::LongMessage* message = call_.long_message()) {
      call_.release_slot();
      message->begin(handle_.bytes);
    } else if (call_.flow().may_send({handle_.bytes}, grant)) {
      call_.flow().charge(handle_.bytes);
    } else {
      return call_.flow().wait_to_send({handle_.bytes}, {response_does_not_fit(handle_.bytes)},
                                       later(&Receiver::begin));
    }
    request_part({});
  }

  void on_writable() {
    if (std::exchange(waits_for_client_, false))
      call_.context().runtime().executor->post([again = later(&Receiver::request_part)] { again({}); });
  }

 private:
  std::function<void(flow::Grant)> later(void (Receiver::*step)(flow::Grant)) {
    return [weak = weak_from_this(), step](flow::Grant grant) {
      if (const auto self = weak.lock()) (*self.*step)(std::move(grant));
    };
  }

  void request_part(flow::Grant grant) {
    if (call_.ended()) return;
    // Parts grow with what the client has taken.
    uint64_t bytes = std::clamp(2 * received_, 2 * kPartBytes, ProxiedResponses::kMaxPartBytes);
    if (call_.long_message() != nullptr) {
      waits_for_client_ = call_.flow().has_much_queued();
      call_.enter(waits_for_client_ ? Step::kSend : Step::kProxy);
      if (waits_for_client_) return;
      if (!call_.flow().may_send({bytes}, grant)) bytes = std::max(kPartBytes, grant.bytes());
      if (!call_.flow().may_send({bytes}, grant))
        return call_.flow().wait_to_send({call_.flow().bytes_to_wait_for(bytes)}, {},
                                         later(&Receiver::request_part));
    }
    call_.context().admin().call_member(sender_, peer::kResponseMethod, encode({handle_.id, bytes}),
                                        kMaxIdleNs,
                                        [weak = weak_from_this(), grant = std::move(grant)](
                                            const api::RpcError& error, const plugin::Buffer& part) mutable {
                                          grant = {};
                                          if (const auto self = weak.lock()) self->on_part(error, part);
                                        });
  }

  void on_part(const api::RpcError& error, const plugin::Buffer& part) {
    if (call_.ended()) return;
    if (!error.ok() && error.grpc_code != api::GrpcCode::kUnavailable) return call_.finish(error);
    if (part.empty() || part.size() > handle_.bytes - received_) return call_.finish(response_lost());
    if (received_ == 0) call_.context().router().on_proxied_response(call_.method_id(), part);
    received_ += part.size();
    plugin::LongMessage* const message = call_.long_message();
    message != nullptr ? call_.send_piece(*message, part) : whole_.append({part.chars(), part.size()});
    if (received_ < handle_.bytes) return request_part({});
    message != nullptr ? call_.finish_slowly({}, received_, 0) : call_.reply(whole_.take());
  }

  UnaryCall& call_;
  const plugin::Ref<UnaryCall> keeps_call_ = plugin::Ref<UnaryCall>::share(&call_);
  const std::weak_ptr<bool> is_context_alive_;  // the call may outlive its node
  const MemberId sender_;
  const Part handle_;
  uint64_t received_ = 0;
  bool waits_for_client_ = false;
  wire::Writer whole_;  // if the transport takes no parts
};

}  // namespace

void receive_response(const plugin::Ref<UnaryCall>& call, MemberId sender, const plugin::Buffer& message) {
  const std::optional<Part> handle = decode(message);
  if (!handle) {
    if (!call->ended()) call->context().router().on_proxied_response(call->method_id(), message);
    return call->reply(message);
  }
  const auto receiver = std::make_shared<Receiver>(*call, sender, *handle);
  if (call->ended()) return;
  call->answer_slowly([receiver] { receiver->on_writable(); });
  receiver->begin();
}

// To the call that it serves, it is a client that reads only while the receiver waits for a part.
class ProxiedResponses::Response final : public plugin::Counted<plugin::ServerWriter>, plugin::LongMessage {
 public:
  Response(ProxiedResponses& owner, uint64_t id, MemberId receiver, Reply reply)
      : owner_(owner), id_(id), receiver_(receiver), reply_(std::move(reply)) {}

  void start(Caller caller, api::MethodId method, const plugin::Buffer& request) {
    call_ = OwnCall::start(owner_.context_, std::move(caller), method, request,
                           {.message =
                                [this](const plugin::Buffer& bytes) {
                                  piece({&bytes, 1});
                                },
                            .end = [this](const api::RpcError& error) { on_end(error); },
                            .size = [this](uint64_t size) { begin(size); }},
                           {.passed_to = this});
  }
  bool is_awaited() const { return static_cast<bool>(reply_); }
  bool is_for(MemberId member) const { return member == receiver_; }
  void request_part(uint64_t bytes, Reply reply) {
    wanted_ = std::min(bytes, kMaxPartBytes);
    reply_ = std::move(reply);
    active_ns_ = now_ns();
    if (result_) return send_rest();
    buffered_ >= wanted_ ? send_part() : call_->on_writable();
  }
  uint64_t buffered() const { return buffered_; }
  uint64_t idle_ns() const { return now_ns() - active_ns_; }
  void cancel() { call_->cancel(); }
  void drop(const api::RpcError& error) {
    const auto keep = plugin::Ref<Response>::share(this);
    cancel();
    owner_.open_.erase(id_);
    if (reply_) std::exchange(reply_, nullptr)(error, {});
  }

  uint64_t queued_bytes() noexcept override { return reply_ || buffered_ == unsent_ ? 0 : UINT32_MAX; }
  void* query(const char* id) noexcept override {
    return std::strcmp(id, LongMessage::kId) == 0 ? static_cast<LongMessage*>(this) : nullptr;
  }
  // An OwnCall passes these to its Reader instead.
  void headers(plugin::View<plugin::Header>) noexcept override {}
  void write(plugin::View<plugin::Buffer>) noexcept override {}
  void request(uint64_t) noexcept override {}
  void finish(uint32_t, plugin::ByteView, plugin::View<plugin::Header>) noexcept override {}

 private:
  uint64_t now_ns() const { return owner_.context_.now_ns(); }

  void begin(uint64_t size) noexcept override {
    unsent_ = size;
    std::exchange(reply_, nullptr)({}, encode({id_, size}));
  }

  void piece(plugin::View<plugin::Buffer> pieces) noexcept override {
    for (const plugin::Buffer& bytes : pieces) buffered_ += pieces_.emplace_back(bytes).size();
    if (unsent_ && reply_ && buffered_ != 0 && (buffered_ >= wanted_ || idle_ns() > kMaxGatherNs))
      send_part();
  }

  void on_end(const api::RpcError& result) {
    result_ = result;
    if (!unsent_ && result.ok() && buffered_ > kMaxPartBytes) return begin(buffered_);
    if (reply_ || unsent_ == 0u) send_rest();
  }

  // REQUIRES: the call has ended.
  void send_rest() {
    if (!result_->ok()) return drop(*result_);
    if (reply_) send_part();
    if (buffered_ == 0) drop({});
  }

  void send_part() {
    const uint64_t size = std::min(wanted_, buffered_);
    wire::Writer out(size);
    while (out.size() < size) {
      plugin::Buffer& first = pieces_.front();
      const uint64_t taken = std::min<uint64_t>(first.size(), size - out.size());
      out.append({first.chars(), taken});
      first = first.slice(taken, first.size() - taken);
      if (first.empty()) pieces_.pop_front();
    }
    buffered_ -= size;
    if (unsent_) *unsent_ -= size;
    active_ns_ = now_ns();
    std::exchange(reply_, nullptr)({}, out.take());
  }

  ProxiedResponses& owner_;
  const uint64_t id_;
  const MemberId receiver_;
  Reply reply_;  // empty: the receiver waits for nothing
  uint64_t wanted_ = kMaxPartBytes;
  uint64_t active_ns_ = now_ns();
  plugin::Ref<OwnCall> call_;
  std::optional<api::RpcError> result_;
  std::optional<uint64_t> unsent_;  // none: the receiver has no handle
  std::deque<plugin::Buffer> pieces_;
  uint64_t buffered_ = 0;
};

ProxiedResponses::ProxiedResponses(ServiceContext& context) : context_(context) {}
ProxiedResponses::~ProxiedResponses() { close(); }

void ProxiedResponses::serve(MemberId receiver, Caller caller, api::MethodId method,
                             const plugin::Buffer& request, Reply reply) {
  // A handle from before a restart must not name another client's response.
  if (last_id_ == 0) context_.runtime().random->fill(&last_id_, sizeof last_id_);
  const auto response = plugin::make<Response>(*this, ++last_id_, receiver, std::move(reply));
  open_[last_id_] = response;
  response->start(std::move(caller), method, request);
}

void ProxiedResponses::on_part_request(MemberId from, const plugin::Buffer& request, Reply reply) {
  const Part part = decode(request).value_or(Part());
  const auto at = open_.find(part.id);
  if (at == open_.end() || !at->second->is_for(from)) return reply(response_lost(), {});
  if (part.bytes != 0 && !at->second->is_awaited())
    return at->second->request_part(part.bytes, std::move(reply));
  at->second->drop(response_lost());
  reply({}, {});
}

void ProxiedResponses::tick() {
  uint64_t bytes = 0;
  for (const auto& [id, response] : open_) bytes += response->buffered();
  for (auto at = open_.begin(); at != open_.end();) {
    Response& response = *at++->second;
    const bool frees_memory = bytes > context_.options().budget.proposals() && response.buffered() != 0;
    if (response.is_awaited() || response.idle_ns() < (frees_memory ? kMaxIdleOverBudgetNs : kMaxIdleNs))
      continue;
    bytes -= response.buffered();
    response.drop(response_lost());
  }
}

void ProxiedResponses::close() {
  for (const auto& [id, response] : std::exchange(open_, {})) response->cancel();
}

}  // namespace quorate::server
