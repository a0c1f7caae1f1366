// The server's side of the v2 API. Only the gateway makes these calls (gateway/v2_api.h). A request is a
// v2::Request, a response a v2::Response; the messages of a watch after its first are events in JSON.
#include <algorithm>
#include <cmath>

#include "base/time_text.h"
#include "peer/hello.h"
#include "server/services/services.h"
#include "v2/store.h"

namespace quorate::server::v2_api {
namespace {

using plugin::Ref;
using v2::Action;

uint64_t wall_clock_ns(ServiceContext& context) { return context.runtime().executor->clock().unix_ns(); }

bool decode(Call& call, const plugin::Buffer& message, v2::Request* out) {
  if (v2::decode({message.chars(), message.size()}, out)) return true;
  call.finish(api::undecodable_request("not a request of the v2 API"));
  return false;
}

plugin::Buffer encode(ServiceContext& context, v2::Response response) {
  response.raft_index = context.store().applied().value;
  response.raft_term = context.term();
  return v2::encode(response);
}

// The Dispatcher has authorized the request without knowing whether its path is a directory. False: the call
// has ended.
bool authorize_directory(UnaryCall& call, const v2::Request& request) {
  ServiceContext& context = call.context();
  if (!context.auth().enabled() || request.recursive || !request.reaches_into_directory() ||
      !context.v2().is_directory(request.path))
    return true;
  v2::Request recursive = request;
  recursive.recursive = true;
  if (const auto denial = context.authorizer().check_also(call, v2::to_buffer(v2::encode(recursive))))
    call.finish(*denial);
  return !call.ended();
}

class WatchCall final : public ServerStreamCall, private v2::Watcher {
 public:
  using ServerStreamCall::ServerStreamCall;

  void on_writable() noexcept override { send_pending(); }
  void on_auth_change() override {
    if (is_watching_) is_allowed();
  }

 private:
  ~WatchCall() override { ended_now({}); }

  v2::Watchers& watchers() { return context().v2().watchers(); }

  void begin(const plugin::Buffer& message) override {
    if (!decode(*this, message, &request_)) return;
    flow().charge(sizeof(WatchCall) + 2 * request_.path.size());
    stay_open();
    context().local_reads().wait([self = Ref<WatchCall>::share(this)](const ProxyableResult& result) {
      if (self->ended()) return;
      result.error ? self->finish(*result.error) : self->start();
    });
  }

  void start() {
    if (!is_allowed()) return;
    if (!context().load().may_watch(*this, request_.path)) return finish(over_limit());
    v2::Store& store = context().v2();
    ++store.counters().watch_requests;
    const uint64_t present = std::max(store.index(), context().local_reads().proxied().v2_index);
    const uint64_t since = request_.index != 0 ? request_.index : present + 1;
    if (since < watchers().oldest()) {
      const std::string cause = "the requested history has been cleared [" +
                                std::to_string(watchers().oldest()) + "/" + std::to_string(since) + "]";
      send(v2::encode(v2::make_error(v2::ErrorCode::kHistoryCleared, cause, store.index())));
      return finish_ok();
    }
    pending_ = watchers().replay(request_.path, request_.recursive, since);
    watchers().add(this, request_.path, request_.recursive, since);
    is_watching_ = true;
    owner_ = context().load().open_watch(*this, request_.path, nullptr);
    send(encode(context(), {.index = request_.index != 0 ? store.index() : present}));
    send_pending();
  }

  // False: the call has ended.
  bool is_allowed() {
    Authorizer::Denial denial = context().authorizer().check_read(*this, request_.path, {});
    if (!denial && request_.recursive) {
      const std::string prefix = v2::child_prefix(request_.path);
      denial = context().authorizer().check_read(*this, prefix, api::prefix_end(prefix));
    }
    if (denial) finish(*denial);
    return !denial;
  }

  void on_event(const v2::Event& event) override {
    pending_.push_back(event.index);
    send_pending();
  }
  void on_reset() override {
    finish({api::GrpcCode::kUnavailable, "etcdserver: a snapshot replaced the data"});
  }

  // Events wait in the history while the client is behind, so a slow client costs no memory of its own.
  void send_pending() {
    const auto self = Ref<WatchCall>::share(this);
    auto next = pending_.begin();
    for (; next != pending_.end() && !ended(); ++next) {
      const v2::Event* event = watchers().find(*next);
      if (event == nullptr)
        return finish({api::GrpcCode::kUnavailable, "etcdserver: the watcher is too slow"});
      if (flow().has_much_queued()) break;
      context().load().add(*this, request_.path, {.bytes = event->json.size(), .events = 1});
      send(event->json);
      if (!request_.stream) return finish_ok();
    }
    pending_.erase(pending_.begin(), next);
  }

  void on_sent(uint64_t) override {}  // events are counted with their path
  void ended_now(const api::RpcError&) override {
    if (!std::exchange(is_watching_, false)) return;
    watchers().remove(this);
    context().load().close_watch(request_.path, owner_);
  }

  v2::Request request_;
  std::vector<uint64_t> pending_;  // indexes of events that are not sent yet
  ClientLoad::WatchOwner owner_ = nullptr;
  bool is_watching_ = false;
};

// ---- Statistics

void append_field(std::string_view name, std::string_view json, std::string* out) {
  out->append(out->back() == '{' ? "\"" : ",\"").append(name).append("\":").append(json);
}

std::string quoted(std::string_view text) {
  std::string json;
  v2::append_string(text, &json);
  return json;
}

std::string time_json(uint64_t unix_ns) {
  std::string json;
  v2::append_time(unix_ns, &json);
  return json;
}

std::string store_statistics(v2::Store& store) {
  std::string json = "{";
  for (const auto& [name, action] : {std::pair{"gets", Action::kGet},
                                     {"sets", Action::kSet},
                                     {"delete", Action::kDelete},
                                     {"update", Action::kUpdate},
                                     {"create", Action::kCreate},
                                     {"compareAndSwap", Action::kCompareAndSwap},
                                     {"compareAndDelete", Action::kCompareAndDelete}}) {
    const v2::Counters::Results& results = store.counters().of(action);
    append_field(std::string(name).append("Success"), std::to_string(results.succeeded), &json);
    append_field(std::string(name).append("Fail"), std::to_string(results.failed), &json);
  }
  append_field("expireCount", std::to_string(store.counters().expired), &json);
  append_field("watchers", std::to_string(store.watchers().size()), &json);
  return json + "}";
}

std::string own_statistics(ServiceContext& context) {
  const telemetry::NodeMetrics& metrics = context.metrics();
  const uint64_t now_ns = std::max(wall_clock_ns(context), metrics.leader_since_unix_ns);
  const MemberId leader = context.admin().leader();
  std::string info = "{";
  append_field("leader", quoted(leader ? api::to_hex(leader.value) : ""), &info);
  append_field("uptime", quoted(go_duration(now_ns - metrics.leader_since_unix_ns)), &info);
  append_field("startTime", time_json(metrics.leader_since_unix_ns), &info);
  std::string json = "{";
  append_field("name", quoted(context.options().name), &json);
  append_field("id", quoted(api::to_hex(context.membership().self)), &json);
  append_field("state", quoted(context.admin().is_leader() ? "StateLeader" : "StateFollower"), &json);
  append_field("startTime", time_json(metrics.started_unix_ns), &json);
  append_field("leaderInfo", info + "}", &json);
  append_field("recvAppendRequestCnt", std::to_string(metrics.received_appends), &json);
  append_field("sendAppendRequestCnt", std::to_string(metrics.sent_appends), &json);
  return json + "}";
}

std::string follower_statistics(const telemetry::PeerMetrics& peer) {
  const telemetry::Spread& trips = peer.round_trip_spread;
  const double count = static_cast<double>(std::max<uint64_t>(trips.count, 1)), mean = trips.sum / count;
  const double deviation = std::sqrt(std::max(trips.square_sum / count - mean * mean, 0.0));
  std::string json = "{\"latency\":{";
  for (const auto& [name, ns] : {std::pair{"current", trips.last},
                                 {"average", mean},
                                 {"standardDeviation", deviation},
                                 {"minimum", trips.min},
                                 {"maximum", trips.max}})
    append_field(name, std::to_string(ns / 1e6), &json);
  json += "},\"counts\":{";
  append_field("fail", std::to_string(peer.send_failures), &json);
  append_field("success", std::to_string(trips.count), &json);
  return json + "}}";
}

std::string leader_statistics(ServiceContext& context) {
  std::string json = "{\"leader\":" + quoted(api::to_hex(context.membership().self)) + ",\"followers\":{";
  for (const auto& [id, member] : context.membership().members()) {
    if (const telemetry::PeerMetrics* peer = context.admin().peer_metrics(MemberId(id)))
      append_field(api::to_hex(id), follower_statistics(*peer), &json);
  }
  return json + "}}";
}

}  // namespace

void read(ServiceContext& context, Ref<UnaryCall> call) {
  v2::Request request;
  if (!decode(*call, call->message(), &request)) return;
  const Need need = request.quorum ? Need::kOtherRead : Need::kSerializableRead;
  auto respond = [&context, request = std::move(request)](UnaryCall& c) {
    if (authorize_directory(c, request))
      c.reply(encode(context, context.v2().get(request, wall_clock_ns(context))));
  };
  context.router().serve(std::move(call), need, std::move(respond));
}

void write(ServiceContext& context, Ref<UnaryCall> call) {
  v2::Request request;
  if (!decode(*call, call->message(), &request) || !authorize_directory(*call, request)) return;
  if (!request.deletes() && !context.storage_quota().admit(call->message().size() + v2::Store::kNodeBytes))
    return call->finish(api::rpc_error(api::Error::kNoSpace));
  request.time_ns = wall_clock_ns(context);
  context.requests().propose(
      EntryKind::kV2Write, v2::to_buffer(v2::encode(request)), std::move(call),
      [&context](UnaryCall& c, Outcome& outcome) { c.reply(encode(context, *outcome.v2)); });
}

void statistics(ServiceContext& context, Ref<UnaryCall> call) {
  v2::Request request;
  if (!decode(*call, call->message(), &request)) return;
  if (request.path == "/leader" && !context.admin().is_leader())
    return call->finish(api::rpc_error(api::Error::kNotLeader));
  const std::string json = request.path == "/leader" ? leader_statistics(context)
                           : request.path == "/self" ? own_statistics(context)
                                                     : store_statistics(context.v2());
  call->reply(v2::encode(v2::Response{.body = v2::to_buffer(json)}));
}

plugin::StreamReader* watch(const NewCall& call) { return new WatchCall(call); }

}  // namespace quorate::server::v2_api
