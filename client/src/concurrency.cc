// A request that timed out can still be applied, even after later ones. So every write to a lock's key is
// conditional on the key's last revision, and the session removes keys that appear after their lock was
// released.
#include "quorate/client/concurrency.h"

#include <algorithm>
#include <atomic>
#include <charconv>
#include <map>
#include <mutex>
#include <set>
#include <thread>

#include "quorate/client/connection.h"
#include "retry.h"

namespace quorate::client {
namespace {

using StopCallback = std::stop_callback<std::function<void()>>;

constexpr Duration kFirstStepTimeout{2000};
constexpr Duration kMaxStepTimeout{30000};
constexpr std::chrono::minutes kMaxRequestDelay{10};

// The limits of an operation that takes several calls.
struct Limits {
  Limits(const CallOptions& options, Duration default_timeout)
      : call(options), deadline(deadline_after(options.timeout.value_or(default_timeout))) {}

  CallOptions step(Duration timeout = kNoTimeout) const {
    CallOptions options = call;
    options.timeout = std::min(timeout, time_until(deadline));
    return options;
  }

  CallOptions call;
  Deadline deadline;
};

Duration request_timeout(const Client& client) { return client.connection()->options().request_timeout; }

// Repeats a call that is safe to apply twice, until a member decides it. Sets *uncertain if an attempt may
// have been applied unseen.
template <class Call>
auto repeat(const Limits& limits, const Call& call, std::atomic<bool>* uncertain = nullptr) {
  Backoff backoff;
  for (Duration timeout = kFirstStepTimeout;; timeout = std::min(timeout * 2, kMaxStepTimeout)) {
    auto result = call(limits.step(timeout));
    if (uncertain != nullptr && result.status().outcome_unknown) *uncertain = true;
    if (!is_member_failure(result.status()) || !backoff.wait(limits.deadline, limits.call.stop))
      return result;
  }
}

// Passes each event after `revision` to `proceed`, until that returns false. Ok also if the events are not
// available, so the caller reads the keys again in any case.
Status follow(const Client& client, const KeyRange& keys, Revision revision, const Limits& limits,
              const std::function<bool(const std::vector<Event>&)>& proceed) {
  // Not from revision + 1: older etcd omits a delete at the compacted revision without an error.
  Result<Watch> watch = client.watch(keys, {.start_revision = revision}, limits.step());
  Status status = watch.status();
  while (status.ok()) {
    Result<WatchBatch> batch = watch->next();
    status = batch.status();
    if (!status.ok()) break;
    std::erase_if(batch->events, [&](const Event& event) { return event.kv.mod_revision <= revision; });
    if (!proceed(batch->events)) return {};
  }
  if (limits.call.stop.stop_requested()) return canceled();
  if (Clock::now() >= limits.deadline) return timed_out();
  if (status.code != Code::kOutOfRange && !is_member_failure(status)) return status;
  sleep_until(std::min(limits.deadline, deadline_after(Duration(50))), limits.call.stop);
  return {};
}

bool has_no_delete(const std::vector<Event>& events) {
  return std::none_of(events.begin(), events.end(),
                      [](const Event& e) { return e.type == Event::Type::kDelete; });
}

KeyRange queue_of(const std::string& name) { return KeyRange::prefix(name + "/"); }

Txn if_unchanged(const std::string& key, Revision mod_revision, std::vector<Op> then) {
  return {{Compare::mod_revision(key, Is::kEqual, mod_revision)}, std::move(then), {Op::get(key)}};
}

// The key as a failed if_unchanged() found it. All zero if it is missing.
KeyValue found_by(const TxnResponse& response) {
  const std::vector<KeyValue>& kvs = response.responses.front().kvs;
  return kvs.empty() ? KeyValue() : kvs.front();
}

Status aborted(const std::string& why) { return {Code::kAborted, why}; }

}  // namespace

struct Session::State {
  State(Client owner, const Lease& granted, Deadline sent)
      : client(std::move(owner)),
        lease(granted.id),
        ttl(granted.ttl),
        thread([this, sent] { keep_alive(sent); }) {}

  ~State() {
    if (!lost.stop_requested()) (void)close({.timeout = std::min(ttl, request_timeout(client))});
    thread.join();
  }

  void end(Status why) {
    if (const std::lock_guard lock(mutex); status.ok()) status = std::move(why);
    lost.request_stop();
  }

  Status close(const CallOptions& call) {
    end(aborted("the session was closed"));
    const Result<bool> revoked = repeat(Limits(call, request_timeout(client)), [&](const CallOptions& step) {
      const Status result = client.revoke(lease, step);
      return result.ok() || result.code == Code::kNotFound ? Result<bool>(true) : Result<bool>(result);
    });
    return revoked.status();
  }

  // `renewed` is when the last confirmed request was sent: the server's TTL began no earlier.
  void keep_alive(Deadline renewed) {
    const std::stop_token stop = lost.get_token();
    const Duration interval = std::min<Duration>(ttl / 3, std::chrono::hours(1));
    // The margin is for clock drift, and for the holder to react.
    const Duration lifetime = std::min<Duration>(ttl - ttl / 20, std::chrono::hours(24 * 365));
    Deadline due = renewed + interval;
    std::string last_error = "this process was not running";
    for (;;) {
      sleep_until(std::min(due, renewed + lifetime), stop);
      if (stop.stop_requested()) return;
      const Deadline sent = Clock::now();
      if (sent >= renewed + lifetime)
        return end(aborted("the lease was not renewed within its TTL: " + last_error));
      const Duration timeout = std::min(time_until(renewed + lifetime), std::max(interval, Duration(1000)));
      const Result<Lease> result = client.renew(lease, {timeout, stop});
      if (result.status().code == Code::kNotFound)
        return end(aborted("the lease has expired or was revoked"));
      if (result.ok()) {
        renewed = sent;
        due = sent + interval;
        remove_strays(Limits({time_until(due), stop}, {}));
      } else {
        last_error = result.status().message;
        due = deadline_after(Duration(100));
      }
    }
  }

  void remove_strays(const Limits& limits) {
    std::unique_lock lock(mutex);
    const std::map<std::string, Deadline> keys = strays;
    lock.unlock();
    for (const auto& [key, until] : keys) {
      const Result<Response> found = client.get(key, {.keys_only = true}, limits.step());
      if (!found.ok()) continue;
      lock.lock();
      // Checked after the read: a lock that starts later rewrites the key, and the delete below then fails.
      const bool is_stray = !found->kvs.empty() && !in_use.contains(key);
      if (found->kvs.empty() && Clock::now() > strays[key]) strays.erase(key);
      lock.unlock();
      if (is_stray)
        (void)client.txn(if_unchanged(key, found->kvs[0].mod_revision, {Op::del(key)}), limits.step());
    }
  }

  const Client client;
  const LeaseId lease;
  const Duration ttl;
  std::stop_source lost;
  std::mutex mutex;
  Status status;
  std::set<std::string> in_use;  // keys of locks that are held or awaited
  std::map<std::string, Deadline>
      strays;  // keys that may exist without a lock, and how long to look for them
  std::thread thread;
};

Result<Session> Session::open(const Client& client, std::chrono::seconds ttl, const CallOptions& call) {
  Deadline sent;
  // A lease whose grant was not confirmed has no keys, and expires.
  const Result<Lease> lease = repeat(Limits(call, request_timeout(client)), [&](const CallOptions& step) {
    sent = Clock::now();
    return client.grant(ttl, step);
  });
  if (!lease.ok()) return lease.status();
  // After a slow grant, much of the TTL would count as used.
  if (Clock::now() - sent > Duration(lease->ttl) / 3) return adopt(client, lease->id, call);
  return Session(std::make_shared<State>(client, *lease, sent));
}

Result<Session> Session::adopt(const Client& client, LeaseId lease, const CallOptions& call) {
  Deadline sent;
  const Result<Lease> renewed = repeat(Limits(call, request_timeout(client)), [&](const CallOptions& step) {
    sent = Clock::now();
    return client.renew(lease, step);
  });
  if (!renewed.ok()) return renewed.status();
  return Session(std::make_shared<State>(client, *renewed, sent));
}

const Client& Session::client() const { return state_->client; }
LeaseId Session::lease() const { return state_->lease; }
std::stop_token Session::lost() const { return state_->lost.get_token(); }
Status Session::close(const CallOptions& call) const { return state_->close(call); }
void Session::abandon() const { state_->end(aborted("the session was abandoned")); }

Status Session::status() const {
  const std::lock_guard lock(state_->mutex);
  return state_->status;
}

// A place in the queue of a lock, from before its key is written until after it is deleted.
struct Lock::State {
  State(const Session& owner, std::string own_key)
      : session(owner),
        client(owner.client()),
        key(std::move(own_key)),
        on_session_lost(owner.lost(), [this] { lost.request_stop(); }) {}

  ~State() {
    (void)release({.timeout = std::min(kFirstStepTimeout, request_timeout(client))});
    if (monitor.joinable()) monitor.join();
  }

  Compare held() const { return Compare::create_revision(key, Is::kEqual, create_revision); }

  Status why_lost() const {
    const Status status = session.status();
    return status.ok() ? aborted("the key " + key + " was deleted") : status;
  }

  // Writes the key, creating it only if create_revision is not yet known. The last response is the oldest
  // key.
  Result<TxnResponse> write(const std::string& value, const Limits& limits) {
    const std::lock_guard lock(mutex);
    const KeyRange queue = KeyRange::prefix(key.substr(0, key.rfind('/') + 1));
    const std::vector<Op> ops = {
        Op::put(key, value, {.lease = session.lease()}), Op::get(key),
        Op::get(queue, {.limit = 1, .sort_by = SortBy::kCreateRevision, .keys_only = true})};
    for (;;) {
      const Txn txn = if_unchanged(key, mod_revision, ops);
      Result<TxnResponse> result = repeat(
          limits, [&](const CallOptions& step) { return client.txn(txn, step); }, &uncertain);
      if (!result.ok()) return result;
      if (result->succeeded) {
        mod_revision = result->revision;
        return result;
      }
      const KeyValue found = found_by(*result);
      if (create_revision != 0 && found.create_revision != create_revision) {
        lost.request_stop();
        return why_lost();
      }
      mod_revision = found.mod_revision;
    }
  }

  Status join(const std::string& name, const std::string& value, bool wait, const Limits& limits) {
    const Result<TxnResponse> written = write(value, limits);
    if (!written.ok()) return written.status();
    const std::vector<KeyValue>&own = written->responses[1].kvs, &oldest = written->responses[2].kvs;
    if (own.empty() || oldest.empty()) return why_lost();
    create_revision = own[0].create_revision;
    const bool first = oldest[0].create_revision == create_revision;
    if (!first && !wait) return {Code::kAlreadyExists, "the lock " + name + " is held by another session"};
    monitor = std::thread([this, revision = written->revision] { watch_own_key(revision); });
    return first ? Status() : wait_for_turn(name, limits);
  }

  // Each waiter watches only the key before its own.
  Status wait_for_turn(const std::string& name, const Limits& limits) {
    const GetOptions before{.limit = 1,
                            .sort_by = SortBy::kCreateRevision,
                            .descending = true,
                            .keys_only = true,
                            .max_create_revision = create_revision - 1};
    const Txn txn{{held()}, {Op::get(queue_of(name), before)}};
    for (;;) {
      const Result<TxnResponse> result =
          repeat(limits, [&](const CallOptions& step) { return client.txn(txn, step); });
      if (!result.ok()) return result.status();
      if (!result->succeeded) return why_lost();
      const std::vector<KeyValue>& kvs = result->responses[0].kvs;
      if (kvs.empty()) return {};
      Status status = follow(client, kvs[0].key, result->revision, limits, has_no_delete);
      if (!status.ok()) return status;
    }
  }

  // A key that cannot be read any more counts as lost.
  void watch_own_key(Revision revision) {
    const Limits limits({.stop = lost.get_token()}, kNoTimeout);
    bool deleted = false;
    const auto proceed = [&](const std::vector<Event>& events) {
      deleted = !has_no_delete(events);
      return !deleted;
    };
    while (follow(client, key, revision, limits, proceed).ok() && !deleted) {
      const Result<Response> found =
          repeat(limits, [&](const CallOptions& step) { return client.get(key, {}, step); });
      if (!found.ok() || found->kvs.empty() || found->kvs[0].create_revision != create_revision) break;
      revision = found->revision;
    }
    lost.request_stop();
  }

  Status remove_key(Limits limits) {
    std::stop_source stop;
    const StopCallback by_caller(limits.call.stop, [&] { stop.request_stop(); });
    const StopCallback by_session(session.lost(), [&] { stop.request_stop(); });
    limits.call.stop = stop.get_token();
    for (bool may_exist = mod_revision != 0 || uncertain; may_exist; may_exist = mod_revision != 0) {
      const Txn txn = if_unchanged(key, mod_revision, {Op::del(key)});
      const Result<TxnResponse> result =
          repeat(limits, [&](const CallOptions& step) { return client.txn(txn, step); });
      if (!result.ok()) return session.lost().stop_requested() ? session.status() : result.status();
      mod_revision = result->succeeded ? 0 : found_by(*result).mod_revision;
    }
    return {};
  }

  Status release(const CallOptions& call) {
    lost.request_stop();  // before another session can get the lock
    const std::lock_guard lock(mutex);
    if (released) return *released;
    released = remove_key(Limits(call, request_timeout(client)));
    Session::State& owner = *session.state_;
    const std::lock_guard owner_lock(owner.mutex);
    owner.in_use.erase(key);
    if (uncertain || !released->ok()) owner.strays[key] = Clock::now() + kMaxRequestDelay;
    return *released;
  }

  const Session session;
  const Client client;
  const std::string key;
  Revision create_revision = 0;  // constant once the key is written
  std::stop_source lost;
  const StopCallback on_session_lost;
  std::atomic<bool> uncertain = false;  // a put may still be on its way
  std::mutex mutex;                     // serializes the writes, and guards the next two
  Revision mod_revision = 0;
  std::optional<Status> released;
  std::thread monitor;
};

Lock::Lock(std::unique_ptr<State> state) : state_(std::move(state)) {}
Lock::Lock(Lock&&) noexcept = default;
Lock& Lock::operator=(Lock&&) noexcept = default;
Lock::~Lock() = default;

Result<Lock> Lock::enqueue(const Session& session, const std::string& name, const std::string& value,
                           bool wait, const CallOptions& call) {
  char hex[20];
  const std::string key =
      name + "/" + std::string(hex, std::to_chars(hex, hex + sizeof hex, session.lease(), 16).ptr);
  if (const std::lock_guard lock(session.state_->mutex); !session.state_->in_use.insert(key).second)
    return Status{Code::kFailedPrecondition,
                  "this session already holds or awaits " + name + "; use a session for each contender"};
  auto state = std::make_unique<State>(session, key);

  std::stop_source stop;
  const StopCallback by_caller(call.stop, [&] { stop.request_stop(); });
  const StopCallback by_loss(state->lost.get_token(), [&] { stop.request_stop(); });
  Limits limits(call, wait ? kNoTimeout : request_timeout(session.client()));
  limits.call.stop = stop.get_token();
  const Status status = state->join(name, value, wait, limits);
  if (state->lost.stop_requested()) return state->why_lost();
  if (status.code == Code::kNotFound) {
    session.state_->end(aborted("the lease has expired or was revoked"));
    return session.status();
  }
  if (!status.ok()) return call.stop.stop_requested() ? canceled() : status;
  return Lock(std::move(state));
}

Result<Lock> Lock::acquire(const Session& session, const std::string& name, const CallOptions& call) {
  return enqueue(session, name, "", true, call);
}

Result<Lock> Lock::try_acquire(const Session& session, const std::string& name, const CallOptions& call) {
  return enqueue(session, name, "", false, call);
}

const std::string& Lock::key() const { return state_->key; }
Revision Lock::revision() const { return state_->create_revision; }
Compare Lock::held() const { return state_->held(); }
std::stop_token Lock::lost() const { return state_->lost.get_token(); }
Status Lock::release(const CallOptions& call) { return state_->release(call); }

Result<Leadership> Leadership::campaign(const Session& session, const std::string& name,
                                        const std::string& value, const CallOptions& call) {
  Result<Lock> lock = enqueue(session, name, value, true, call);
  if (!lock.ok()) return lock.status();
  return Leadership(std::move(*lock));
}

Status Leadership::proclaim(const std::string& value, const CallOptions& call) {
  if (lost().stop_requested()) return state_->why_lost();
  return state_->write(value, Limits(call, request_timeout(state_->client))).status();
}

Result<std::optional<KeyValue>> current_leader(const Client& client, const std::string& name,
                                               const CallOptions& call) {
  const Result<Response> found =
      client.get(queue_of(name), {.limit = 1, .sort_by = SortBy::kCreateRevision}, call);
  if (!found.ok()) return found.status();
  return found->kvs.empty() ? std::nullopt : std::optional(found->kvs[0]);
}

Status observe_leader(const Client& client, const std::string& name,
                      const std::function<bool(const KeyValue&)>& changed, const CallOptions& call) {
  const Limits limits(call, kNoTimeout);
  const KeyRange queue = queue_of(name);
  std::map<std::string, KeyValue> candidates;
  KeyValue reported;
  bool wanted = true;
  const auto report = [&] {
    const auto oldest = std::min_element(
        candidates.begin(), candidates.end(),
        [](const auto& a, const auto& b) { return a.second.create_revision < b.second.create_revision; });
    if (!wanted || oldest == candidates.end()) return;
    if (oldest->first == reported.key && oldest->second.mod_revision == reported.mod_revision) return;
    reported = oldest->second;
    wanted = changed(reported);
  };
  const auto apply = [&](const std::vector<Event>& events) {
    for (size_t i = 0; i < events.size(); ++i) {
      const KeyValue& kv = events[i].kv;
      candidates.erase(kv.key);
      if (events[i].type == Event::Type::kPut) candidates.emplace(kv.key, kv);
      if (i + 1 == events.size() || events[i + 1].kv.mod_revision != kv.mod_revision) report();
    }
    return wanted;
  };

  while (wanted) {
    const Result<Response> found =
        repeat(limits, [&](const CallOptions& step) { return client.get(queue, {}, step); });
    if (!found.ok()) return call.stop.stop_requested() ? canceled() : found.status();
    candidates.clear();
    for (const KeyValue& kv : found->kvs) candidates.emplace(kv.key, kv);
    report();
    if (!wanted) break;
    if (Status status = follow(client, queue, found->revision, limits, apply); !status.ok()) return status;
  }
  return {};
}

}  // namespace quorate::client
