#include "workload.h"

#include <algorithm>
#include <utility>

#include "api_values.h"

namespace quorate::sim {

using api::GrpcCode;
using test::Dice;
using test::RemoteCall;

namespace {

constexpr uint64_t kPatience = 4 * kSecond;
constexpr size_t kMaxWatchers = 12;
const std::string kAll(1, '\0');

// What a server says that has certainly done nothing. Everything else leaves it open.
bool refused(const RemoteCall& call) {
  if (!call.sent) return true;
  if (!call.answered()) return false;
  switch (call.code) {
    case GrpcCode::kInvalidArgument:
    case GrpcCode::kNotFound:
    case GrpcCode::kAlreadyExists:
    case GrpcCode::kPermissionDenied:
    case GrpcCode::kResourceExhausted:
    case GrpcCode::kFailedPrecondition:
    case GrpcCode::kOutOfRange:
    case GrpcCode::kUnimplemented:
      return true;
    case GrpcCode::kUnknown:
      return call.text == "etcdserver: too many requests";
    default:
      return false;
  }
}

}  // namespace

const char* name_of(Act act) {
  constexpr const char* kNames[kActs] = {"put",     "txn",     "range", "stale range", "old range",
                                         "delete",  "compact", "grant", "revoke",      "watch",
                                         "unwatch", "alarm",   "hash"};
  return kNames[static_cast<size_t>(act)];
}

Workload::Workload(test::ClusterRig* rig, uint64_t seed) : rig_(rig), dice_(seed) {
  for (size_t i = 0; i < rig->size(); ++i) members_.push_back(i);
}

Workload::~Workload() {
  *alive_ = false;
  for (auto& watcher : watchers_) watcher->stop();
}

void Workload::later(uint64_t ns, Task task) {
  test::Machine& machine = rig_->client_machine();
  machine.at(machine.now() + ns, [alive = alive_, task = std::move(task)]() mutable {
    if (*alive) task();
  });
}

void Workload::act(Act act, uint64_t seed) {
  Dice dice(seed);
  ++history.operations;
  auto single = [&](Request::Call call, Op op) {
    Request r;
    r.call = call;
    r.success.push_back(std::move(op));
    return r;
  };
  switch (act) {
    case Act::kPut: {
      Op op;
      op.key = key(dice);
      fill_put(dice, &op);
      return request(single(Request::kPut, std::move(op)), 3);
    }
    case Act::kTxn:
      return request(random_txn(dice), 3);
    case Act::kRange:
    case Act::kStaleRange:
    case Act::kOldRange: {
      Op op;
      std::tie(op.key, op.end) = range(dice);
      op.limit = dice.chance(200'000) ? static_cast<int64_t>(dice.between(1, 5)) : 0;
      op.count_only = dice.chance(100'000);
      Request r = single(Request::kRange, std::move(op));
      r.serializable = act == Act::kStaleRange;
      if (act == Act::kOldRange)
        r.revision = static_cast<int64_t>(dice.between(dice.chance(500'000) ? 1 : recent(20), known_));
      return request(std::move(r), 3);
    }
    case Act::kDelete: {
      Op op;
      op.kind = Op::kDelete;
      op.key = key(dice);
      if (dice.chance(200'000)) std::tie(op.key, op.end) = range(dice);
      op.previous = dice.chance(500'000);
      return request(single(Request::kDeleteRange, std::move(op)), 3);
    }
    case Act::kCompact:
      return compact(dice);
    case Act::kGrant:
      return grant(dice);
    case Act::kRevoke:
      return revoke(dice);
    case Act::kAlarm:
      return raise_alarm(dice);
    case Act::kHash:
      return hash(dice);
    case Act::kWatch: {
      if (watchers_.size() >= kMaxWatchers) return;
      Watcher::What what;
      std::tie(what.key, what.end) = range(dice);
      // Some begin at a revision that there is not yet.
      if (dice.chance(500'000)) what.start = static_cast<int64_t>(dice.between(1, known_ + 10));
      what.previous = dice.chance(500'000);
      what.progress = dice.chance(500'000);
      watchers_.push_back(std::make_shared<Watcher>(
          rig_, &history, what, [this] { return any_member(); }, nullptr));
      return watchers_.back()->open();
    }
    case Act::kUnwatch:
      if (watchers_.size() <= monitors_) return;
      const auto at =
          watchers_.begin() + static_cast<ptrdiff_t>(monitors_ + dice.below(watchers_.size() - monitors_));
      (*at)->stop();
      watchers_.erase(at);
  }
}

// ---- Requests

std::pair<std::string, std::string> Workload::range(Dice& dice) const {
  if (dice.chance(300'000)) return {key(dice), ""};
  if (dice.chance(300'000)) return {kAll, kAll};
  std::string a = key(dice), b = key(dice);
  if (a == b) return {a, kAll};
  return {std::min(a, b), std::max(a, b)};
}

// Values begin with the number of their record, which request() knows.
Op Workload::random_op(Dice& dice, std::vector<std::string>* used) {
  Op op;
  const uint64_t kind = dice.below(10);
  op.kind = kind < 6 ? Op::kPut : kind < 8 ? Op::kDelete : Op::kRange;
  op.key = key(dice);
  if (op.kind == Op::kRange) {
    std::tie(op.key, op.end) = range(dice);
    return op;
  }
  // A transaction changes each key once.
  while (std::find(used->begin(), used->end(), op.key) != used->end()) op.key = key(dice);
  used->push_back(op.key);
  if (op.kind == Op::kPut) fill_put(dice, &op);
  return op;
}

void Workload::fill_put(Dice& dice, Op* op) {
  op->kind = Op::kPut;
  op->previous = dice.chance(300'000);
  uint64_t size = dice.chance(30'000) ? dice.below(20'000) : dice.below(60);
  if (size > 18'000) size *= 3;  // more than half of the smallest log segment
  op->value = "." + std::string(size, 'x');
  if (!leases_.empty() && dice.chance(200'000)) op->lease = leases_[dice.below(leases_.size())];
}

Request Workload::random_txn(Dice& dice) {
  Request r;
  for (uint64_t n = dice.below(3); n > 0; --n) {
    Comparison c;
    c.target = static_cast<Comparison::Target>(dice.below(5));
    c.result = static_cast<Comparison::Result>(dice.below(4));
    c.key = key(dice);
    c.number =
        static_cast<int64_t>(c.target == Comparison::kVersion ? dice.below(4) : dice.below(known_ + 2));
    if (c.target == Comparison::kLease) c.number = 0;
    c.value = std::to_string(dice.below(history.kv.size() + 1));
    r.comparisons.push_back(std::move(c));
  }
  for (std::vector<Op>* ops : {&r.success, &r.failure}) {
    std::vector<std::string> used;
    for (uint64_t n = 1 + dice.below(4); n > 0; --n) ops->push_back(random_op(dice, &used));
  }
  return r;
}

void Workload::request(Request request, int tries) {
  const size_t number = history.kv.size();
  for (std::vector<Op>* ops : {&request.success, &request.failure}) {
    for (Op& op : *ops) {
      if (op.kind == Op::kPut) op.value = std::to_string(number) + op.value.substr(op.value.find('.'));
    }
  }
  KvRecord& record = history.kv.emplace_back();
  record.request = std::move(request);
  send(number, tries);
}

void Workload::send(size_t number, int tries) {
  KvRecord& record = history.kv[number];
  record.member = any_member();
  record.process = rig_->member(record.member).starts;
  record.span.began = next_order();
  record.span.began_ns = now();
  const std::string& url = rig_->member(record.member).client_url;
  auto call = rig_->client().open(url, method_of(record.request), kPatience);
  ++in_flight_;
  call->on_over = [this, number, tries, c = call.get(), alive = alive_] {
    if (*alive) finish(number, tries, *c);
  };
  sim::send(record.request, call.get());
}

void Workload::finish(size_t number, int tries, RemoteCall& call) {
  --in_flight_;
  KvRecord& record = history.kv[number];
  record.span.ended = next_order();
  record.span.ended_ns = now();
  record.error = call.text;
  if (record.process != rig_->member(record.member).starts) record.process = 0;
  if (call.ok() && call.messages.size() == 1 &&
      receive(record.request, call.messages[0], &record.answer, &record.revision)) {
    record.outcome = Outcome::kOk;
    return;
  }
  if (call.ok()) violation = "an answer that does not fit its request: " + to_string(record.request);
  record.outcome = refused(call) ? Outcome::kRefused : Outcome::kUnknown;
  const bool reads = record.request.call == Request::kRange;
  const bool again = !call.sent || (reads && record.outcome == Outcome::kUnknown);
  if (!again || tries <= 1 || resting_) return;
  later(20 * kMillisecond, [this, request = record.request, tries] { this->request(request, tries - 1); });
}

void Workload::compact(Dice& dice) {
  if (known_ < 10) return;
  const auto revision =
      static_cast<int64_t>(dice.between(dice.chance(300'000) ? known_ : recent(40), known_));
  history.compactions.push_back(revision);
  if (dice.chance(500'000)) act(Act::kOldRange, dice.next());  // somebody reads what goes
  const size_t member = any_member();
  (void)rig_->client().call(rig_->member(member).client_url, "/etcdserverpb.KV/Compact",
                            api::CompactionRequest{.revision = revision, .physical = dice.chance(300'000)},
                            kPatience);
}

// ---- Leases

void Workload::grant(Dice& dice) {
  const int64_t id = next_lease_++;
  LeaseRecord& lease = history.leases[id];
  lease.id = id;
  lease.ttl = static_cast<int64_t>(dice.between(2, 6));
  lease.maybe_granted = true;
  lease.renewed_ns = now();
  const uint64_t renewals = dice.below(8);
  auto call = rig_->client().call(rig_->member(any_member()).client_url, "/etcdserverpb.Lease/LeaseGrant",
                                  api::LeaseGrantRequest{.TTL = lease.ttl, .ID = id}, kPatience);
  call->on_over = [this, id, renewals, c = call.get(), alive = alive_] {
    if (!*alive || !c->ok()) return;
    wire::Arena arena;
    LeaseRecord& granted = history.leases[id];
    granted.granted = true;
    granted.ttl = c->reply<api::LeaseGrantResponse>(arena).TTL;
    leases_.push_back(id);
    keep_alive(id, renewals);
  };
}

void Workload::keep_alive(int64_t id, uint64_t renewals) {
  const auto ttl_ns = static_cast<uint64_t>(history.leases[id].ttl) * kSecond;
  if (renewals == 0 || resting_) {
    // Its owner has died; the lease is used a little longer.
    return later(ttl_ns / 2, [this, id] { std::erase(leases_, id); });
  }
  // The last renewal comes about when the time is over: too late, or not.
  later(renewals == 1 ? ttl_ns + dice_.below(kSecond) : ttl_ns / 3, [this, id, renewals] {
    if (resting_) return keep_alive(id, 0);
    const uint64_t sent = now();
    history.leases[id].last_try_ns = sent + kPatience;
    auto call = rig_->client().open(rig_->member(any_member()).client_url,
                                    "/etcdserverpb.Lease/LeaseKeepAlive", kPatience);
    call->on_answer = [this, id, sent, alive = alive_](std::string_view message) {
      if (*alive) kept_alive(id, sent, message);
    };
    call->send(api::LeaseKeepAliveRequest{.ID = id});
    call->half_close();
    keep_alive(id, renewals - 1);
  });
}

void Workload::kept_alive(int64_t id, uint64_t sent_ns, std::string_view message) {
  wire::Arena arena;
  api::LeaseKeepAliveResponse response;
  if (wire::decode(&response, message, arena) != wire::DecodeError::kNone || response.TTL <= 0) return;
  LeaseRecord& lease = history.leases[id];
  lease.renewed_ns = std::max(lease.renewed_ns, sent_ns);
  lease.alive_at = std::max(lease.alive_at, response.header->revision);
}

void Workload::revoke(Dice& dice) {
  if (leases_.empty()) return;
  const int64_t id = leases_[dice.below(leases_.size())];
  std::erase(leases_, id);
  history.leases[id].maybe_revoked = true;
  (void)rig_->client().call(rig_->member(any_member()).client_url, "/etcdserverpb.Lease/LeaseRevoke",
                            api::LeaseRevokeRequest{.ID = id}, kPatience);
}

// ---- Alarms

void Workload::raise_alarm(Dice& dice) {
  const test::ClusterRig::Member& member = rig_->member(any_member());
  if (alarmed_ != 0 || !member.joined()) return;
  alarmed_ = member.node->member_id();
  // A request whose answer was lost may still be carried out for so long.
  alarmed_until_ns_ = now() + 9 * kSecond;
  (void)rig_->client().call(member.client_url, "/etcdserverpb.Maintenance/Alarm",
                            api::AlarmRequest{.action = api::AlarmRequest::AlarmAction::kActivate,
                                              .memberID = alarmed_,
                                              .alarm = api::AlarmType::kNoSpace},
                            kPatience);
  later(dice.between(100, 1500) * kMillisecond, [this] { end_alarm(); });
}

// Until it is certain that nothing can raise it again.
void Workload::end_alarm() {
  auto call = rig_->client().call(rig_->member(any_member()).client_url, "/etcdserverpb.Maintenance/Alarm",
                                  api::AlarmRequest{.action = api::AlarmRequest::AlarmAction::kDeactivate,
                                                    .memberID = alarmed_,
                                                    .alarm = api::AlarmType::kNoSpace},
                                  kSecond);
  call->on_over = [this, c = call.get(), alive = alive_] {
    if (!*alive) return;
    if (c->ok() && now() > alarmed_until_ns_) {
      alarmed_ = 0;
    } else {
      later(200 * kMillisecond, [this] { end_alarm(); });
    }
  };
}

// All members at once, as operators compare them.
void Workload::hash(Dice& dice) {
  const auto revision = static_cast<int64_t>(dice.between(recent(20), known_));
  for (size_t member : members_) hash_of(member, revision);
}

// Whoever has compacted equally far hashes a revision to the same, however much of that is on its disk.
void Workload::hash_of(size_t member, int64_t revision) {
  auto call = rig_->client().call(rig_->member(member).client_url, "/etcdserverpb.Maintenance/HashKV",
                                  api::HashKVRequest{.revision = revision}, kPatience);
  call->on_over = [this, member, c = call.get(), alive = alive_] {
    // An engine that lies about its records is found out when they are read.
    if (!*alive || !c->ok() || rig_->member(member).lies.told != 0) return;
    wire::Arena arena;
    const auto response = c->reply<api::HashKVResponse>(arena);
    const auto state = std::pair(response.hash_revision, response.compact_revision);
    auto [at, fresh] = hashes_.try_emplace(state, response.hash, member);
    if (!fresh && at->second.first != response.hash)
      violation = "revision " + std::to_string(state.first) + ", compacted at " +
                  std::to_string(state.second) + ", has another hash on n" + std::to_string(member) +
                  " than on n" + std::to_string(at->second.second);
  };
}

// ---- Watches

void Workload::start_monitors(size_t count) {
  monitors_ = count;
  for (size_t i = 0; i < count; ++i) {
    Watcher::What what{.key = kAll, .end = kAll, .start = 2, .progress = true};
    auto pick = [this, i, first = true]() mutable { return std::exchange(first, false) ? i : any_member(); };
    auto learn = [this](const std::vector<Event>& events, size_t member) { this->learn(events, member); };
    watchers_.push_back(std::make_shared<Watcher>(rig_, &history, what, pick, learn));
    watchers_.back()->open();
  }
}

void Workload::learn(const std::vector<Event>& events, size_t member) {
  for (size_t i = 0; i < events.size();) {
    const int64_t revision = events[i].kv.mod;
    std::vector<Event> same;
    for (; i < events.size() && events[i].kv.mod == revision; ++i) same.push_back(events[i]);
    auto [at, fresh] = history.revisions.try_emplace(revision);
    if (fresh) {
      at->second = {std::move(same), history.order, now(), member};
    } else if (!(at->second.events == same) && violation.empty()) {
      violation = "revision " + std::to_string(revision) + ": n" + std::to_string(at->second.seen_by) +
                  " tells " + to_string(at->second.events[0]) + " ..., and n" + std::to_string(member) +
                  " tells " + to_string(same[0]) + " ...";
    }
  }
  while (history.revisions.count(known_ + 1) != 0) ++known_;
}

bool Workload::watches_reached(int64_t revision) const {
  return std::all_of(watchers_.begin(), watchers_.end(),
                     [&](const auto& watcher) { return watcher->reached(revision); });
}

}  // namespace quorate::sim
