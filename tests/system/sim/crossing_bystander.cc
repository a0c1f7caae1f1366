#include "system/sim/crossing_bystander.h"

namespace quorate::sim::crossing {
namespace {

using test::RemoteCall;

constexpr size_t kListedKeys = 20;  // of 1 kB
constexpr int64_t kBystanderTtl = 15;

plugin::TransportLimits bystander_limits() {
  plugin::TransportLimits limits = test::ClusterRig::peer_limits();
  limits.keepalive_interval_ns = limits.keepalive_timeout_ns = 10 * kSec;
  return limits;
}

}  // namespace

Bystander::Bystander(Scene& scene, size_t member, bool has_large_entry)
    : s_(scene),
      member_(member),
      has_large_entry_(has_large_entry),
      prefix_("list" + std::to_string(member) + "/"),
      prefix_end_(api::prefix_end(prefix_)),
      key_("key" + std::to_string(member)),
      client_(scene.rig.add_client("bystander" + std::to_string(member), bystander_limits(),
                                   plugin::ListenerRole::kClient)) {
  const std::string value(1000, 'l');
  for (size_t n = 0; n < kListedKeys; ++n)
    s_.must(member_, "KV/Put", api::PutRequest{.key = prefix_ + std::to_string(n), .value = value});
}

void Bystander::start() {
  s_.must(1, "Lease/LeaseGrant", api::LeaseGrantRequest{.TTL = kBystanderTtl, .ID = lease()});
  for (const Step step : {&Bystander::put, &Bystander::renew, &Bystander::poll}) go_on(step, 0);
}

// While its member admits no clients, a client uses another one. This one only renews there.
void Bystander::go_on(Step next, uint64_t pause_ns) {
  s_.after(pause_ns, [this, next] {
    if (is_stopped_) return;
    if (!s_.was_down_since(member_, s_.rig.time.now())) return (this->*next)();
    if (next != &Bystander::renew) return go_on(next, 100 * kMs);
    s_.call(client_, 1, "Lease/LeaseKeepAlive", api::LeaseKeepAliveRequest{.ID = lease()},
            [this](RemoteCall&) { go_on(&Bystander::renew, kSec); });
  });
}

template <typename Request>
void Bystander::call(const std::string& method, const Request& request, Check check, Step next,
                     uint64_t pause_ns) {
  ++open_calls_;
  s_.call(client_, member_, method, request,
          [=, this, began_ns = s_.rig.time.now(), check = std::move(check)](RemoteCall& made) mutable {
            --open_calls_;
            judge(method, made, began_ns);
            if (made.ok() && check) check(made);
            go_on(next, pause_ns);
          });
}

void Bystander::judge(const std::string& method, const RemoteCall& call, uint64_t began_ns) {
  // A connection to an earlier process breaks when it is used.
  if (s_.was_down_since(member_, began_ns) || (!call.answered() && s_.rig.member(member_).starts > 1)) return;
  const bool is_sick = member_ == Scene::kSick;
  // Only the member's own apply gives the outcome of a write that it has forwarded before it began to proxy.
  if (is_sick && method == "KV/Put" && has_large_entry_ && s_.slow_sync_ns != 0 &&
      (call.ok() || call.text.starts_with("etcdserver: request timed out")))
    return;
  // A leader refuses the writes that its log could not take, and then transfers leadership.
  if (method == "KV/Put" && s_.had_full_log && call.text.ends_with("database space exceeded") &&
      !std::exchange(was_refused_space_, true))
    return;
  // A snapshot ends the reads of the state that it replaces, with an error that clients retry.
  if (method.starts_with("KV/Range") && call.text.ends_with("leader changed") &&
      s_.rig.logs().find(s_.rig.member(member_).name + ": a snapshot has arrived") != std::string::npos &&
      !std::exchange(was_ended_by_snapshot_, true))
    return;
  const std::string what = method + " through " + s_.rig.member(member_).name;
  if (!call.ok()) return s_.fail(what + " failed: " + call.text);
  const uint64_t took_ns = s_.rig.time.now() - began_ns;
  // A few clients share two threads with it. Behind more than the permits and budgets admit, it waits in a
  // queue.
  uint64_t reads = s_.clients.size() > kFewClients ? s_.clients.size() * kDataKeys / 4
                                                   : (kFewClients + 1) * kListedKeys / 2;
  // Until the first slow read has returned, the member queues calls of 32 keys on few threads.
  constexpr uint64_t kFirstReads = kFewClients * 32;
  if (began_ns < s_.slow_reads_since_ns + kFirstReads * s_.slow_read_ns) reads += kFirstReads;
  const uint64_t reads_ns = is_sick ? reads * s_.slow_read_ns : 0;
  const bool only_reads_are_slow = reads_ns != 0 && !s_.may_pause && s_.clients.size() > 1;
  const uint64_t pause_ns = 3 * kSec + (s_.has_slow_log ? 2 * s_.slow_sync_ns : 0);
  if (took_ns > (only_reads_are_slow ? 100 * kMs : pause_ns) + (s_.clients.size() > 1 ? reads_ns : 0))
    s_.fail(what + " took " + std::to_string(took_ns / kMs) + " ms");
}

// A restart may forget what the member has passed on.
void Bystander::expect_current(const std::string& what, int64_t revision) {
  if (revision < revision_ && revision_starts_ == s_.rig.member(member_).starts)
    s_.fail(what + " is at revision " + std::to_string(revision) + ", after a put at " +
            std::to_string(revision_));
}

void Bystander::put() {
  ++rounds_;
  const auto remember = [this, starts = s_.rig.member(member_).starts](RemoteCall& made) {
    wire::Arena arena;
    revision_ = made.reply<api::PutResponse>(arena).header->revision;
    revision_starts_ = starts;
  };
  call("KV/Put", api::PutRequest{.key = key_, .value = "v"}, remember, &Bystander::get_serializably);
}

void Bystander::get_serializably() {
  const auto check = [this](RemoteCall& made) {
    wire::Arena arena;
    expect_current("a serializable get", made.reply<api::RangeResponse>(arena).header->revision);
  };
  call("KV/Range", api::RangeRequest{.key = key_, .serializable = true}, check, &Bystander::get_at_revision);
}

// As a software transaction does. It may meet a compaction, so it is not judged like the other calls.
void Bystander::get_at_revision() {
  const uint64_t starts = revision_starts_;
  s_.call(client_, member_, "KV/Range",
          api::RangeRequest{.key = key_, .revision = revision_, .serializable = true},
          [this, starts](RemoteCall& made) {
            if (made.text.ends_with("future revision") && starts == s_.rig.member(member_).starts)
              s_.fail("the revision of a put is in the future");
            go_on(&Bystander::watch_from_now, 0);
          });
}

// A member that cannot follow the log refuses watches.
void Bystander::watch_from_now() {
  const auto watch = s_.watch(client_, member_, {.key = key_});
  watch->on_answer = [this, watch = watch.get()](std::string_view message) {
    wire::Arena arena;
    api::WatchResponse response;
    if (wire::decode(&response, message, arena) != wire::DecodeError::kNone || !response.created) return;
    expect_current("a watch from now", response.header->revision);
    s_.after(0, [watch = plugin::Ref<RemoteCall>::share(watch)] { watch->cancel(); });
  };
  watch->on_over = [this] {
    if (!s_.is_over) go_on(&Bystander::list, 0);
  };
}

void Bystander::list() {
  const auto check = [this](RemoteCall& made) {
    if (count_keys(made, false) != kListedKeys) s_.fail("the bystander's list is incomplete");
  };
  call("KV/Range", api::RangeRequest{.key = prefix_, .range_end = prefix_end_}, check, &Bystander::stream);
}

void Bystander::stream() {
  const auto check = [this](RemoteCall& made) {
    if (count_keys(made, true) != kListedKeys) s_.fail("the bystander's stream is incomplete");
    wire::Arena arena;
    const auto last = made.reply<api::RangeStreamResponse>(arena, made.messages.size() - 1);
    expect_current("a RangeStream", last.range_response->header->revision);
  };
  const api::RangeRequest request{
      .key = prefix_, .range_end = prefix_end_, .serializable = s_.dice.chance(500'000)};
  call("KV/RangeStream", request, check, &Bystander::put, s_.dice.between(50, 500) * kMs);
}

void Bystander::renew() {
  const auto check = [this](RemoteCall& made) {
    wire::Arena arena;
    if (made.reply<api::LeaseKeepAliveResponse>(arena).TTL <= 0) s_.fail("a renewed lease has ended");
  };
  call("Lease/LeaseKeepAlive", api::LeaseKeepAliveRequest{.ID = lease()}, check, &Bystander::renew, kSec);
}

void Bystander::poll() {
  call("KV/Range", api::RangeRequest{.key = key_}, nullptr, &Bystander::poll, 100 * kMs);
}

}  // namespace quorate::sim::crossing
