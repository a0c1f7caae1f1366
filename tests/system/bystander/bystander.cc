#include "system/bystander/bystander.h"

#include <algorithm>

namespace quorate::test::bystander {
namespace {

constexpr char kUser[] = "bystander", kPutKey[] = "bystander/key", kListPrefix[] = "bystander/list/";
constexpr int kListKeys = 500;
constexpr size_t kListValueBytes = 4000;
// Each step overwrites another key, so that its previous value is never in the cache.
constexpr int kColdKeys = 1000;

void list_keys(const Client& client, int64_t) {
  const pb::RangeResponse list = client.call(&Kv::Range, prefix_fields(kListPrefix));
  require(list.kvs_size() == kListKeys, "the list is incomplete");
  for (int i = 0; i < kListKeys; ++i)
    require(list.kvs(i).value() == random_value(kListValueBytes, i), "the list has a wrong value");
}

}  // namespace

Bystander::Bystander(const Testbed& testbed) : testbed_(testbed) {
  if (testbed.has_auth()) {
    const Client root = testbed.connect();
    root.add_user(kUser);
    root.add_role(kUser, "bystander/");
    root.grant_role(kUser, kUser);
    token_ = root.logged_in(kUser).token;
  }
  const Client client = connect(0);
  client.fill(kListPrefix, kListKeys, kListValueBytes);
  client.fill(cold_.prefix, kColdKeys, 100);
  client.fill(large_cold_.prefix, kColdKeys, 100);
}

void Bystander::start() {
  started_ = Clock::now();
  const Client first = connect(0);
  lease_ = first.grant(testbed_.size(600, 5));
  resumed_ = last_put_ = first.put(kPutKey);
  for (Task& activity : activities_) activity.start(testbed_.stop_token());

  const Schedule often{.pause = Millis(200), .min_steps = 5}, rarely{.pause = Millis(1000), .min_steps = 2};
  add("put", often, [this](const Client& client, int64_t) { last_put_ = client.put(kPutKey); });
  add("get", often, [this](const Client& client, int64_t) {
    const int64_t acknowledged = last_put_;
    const pb::RangeResponse response = client.call(&Kv::Range, field("key", kPutKey));
    require(response.kvs_size() == 1 && response.kvs(0).mod_revision() >= acknowledged, "a stale read");
  });
  add("list", {.pause = Millis(400), .min_steps = 3}, list_keys);
  add_watch("watch", often, plain_);
  add_watch("prev_kv watch", often, cold_);
  add_watch("1 MB event", rarely, large_);
  add_watch("1 MB event with prev_kv", rarely, large_cold_);
  add("resumed watch", often, [this](const Client& client, int64_t) { resume_watch(client); });
  add("lock", often, [this](const Client& client, int64_t) { lock_and_unlock(client); });
  add("renewal", often, [this](const Client& client, int64_t) { renew_lease(client); });
  add(kAbandonedLease, {}, [this](const Client& client, int64_t) { abandon_lease(client); });
}

int64_t Bystander::compactable_revision() const {
  return std::min<int64_t>(
      {plain_.received, cold_.received, large_.received, large_cold_.received, resumed_});
}

Client Bystander::connect(size_t member) const {
  Client client = testbed_.connect(member);
  client.token = token_;
  return client;
}

// A failed call is an error, unless the test has stopped that very member. Then the activity moves to another
// member, as client libraries do, and the time counts as a wait.
void Bystander::add(const std::string& name, Schedule schedule, Activity activity) {
  auto step = [this, activity = std::move(activity), client = connect(0), member = size_t{0},
               seen = 0](int64_t number) mutable {
    while (true) {
      try {
        return activity(client, number);
      } catch (const CallError&) {
        const bool was_stopped = seen % 2 == 1 || testbed_.stops_and_starts(member) != seen;
        if (!was_stopped || client.stop.stop_requested()) throw;
      }
      ++failovers_;
      member = (member + Testbed::kMembers - 1) % Testbed::kMembers;
      seen = testbed_.stops_and_starts(member);
      client = connect(member);
    }
  };
  activities_.emplace_back(name, schedule, std::move(step)).start(testbed_.stop_token());
}

void Bystander::add_watch(const std::string& name, Schedule schedule, WatchState& watch) {
  watch.received = last_put_.load();
  add(name, schedule, [&watch](const Client& client, int64_t step) { put_and_receive(client, step, watch); });
}

void Bystander::put_and_receive(const Client& client, int64_t step, WatchState& watch) {
  // A failure drops the stream, and the next step resumes after the last event.
  std::unique_ptr<Watch> stream = std::move(watch.stream);
  if (!stream) {
    stream = std::make_unique<Watch>(client, prefix_fields(watch.prefix) + field("prev_kv", watch.prev_kv) +
                                                 field("start_revision", watch.received + 1));
  }
  const std::string value = random_value(watch.value_bytes);
  watch.expected.push_back(client.put(numbered(watch.prefix, step % kColdKeys), value));
  while (!watch.expected.empty()) {
    const pb::WatchResponse response = stream->read();
    for (const mvccpb::Event& event : response.events()) {
      const int64_t revision = event.kv().mod_revision();
      require(watch.received.exchange(revision) < revision, "an event was repeated or out of order");
      const size_t skipped = std::erase_if(watch.expected, [&](int64_t put) { return put < revision; });
      std::erase(watch.expected, revision);
      require(skipped == 0, "an event is missing");
      require(event.kv().value() == value, "an event has a wrong value");
      require(!watch.prev_kv || event.prev_kv().version() == event.kv().version() - 1, "a wrong prev_kv");
    }
  }
  watch.stream = std::move(stream);
}

void Bystander::resume_watch(const Client& client) {
  // A new key, because a put that failed may still be applied.
  const std::string key = "bystander/resumed/" + std::to_string(since(started_).count());
  const int64_t first = client.put(key), last = client.put(key);
  Watch watch(client, field("key", key) + field("start_revision", first));
  require(watch.read_events(2).kv().mod_revision() == last, "a wrong event");
  resumed_ = last;
}

void Bystander::lock_and_unlock(const Client& client) const {
  const std::string key =
      client.call(&Lock::Lock, field("name", "bystander/lock") + field("lease", lease_)).key();
  require(key.starts_with("bystander/lock/"), "the lock has a wrong key");
  client.call(&Lock::Unlock, field("key", key));
}

void Bystander::renew_lease(const Client& client) {
  std::unique_ptr<KeepAlive> stream = std::move(keep_alive_);
  if (!stream) stream = std::make_unique<KeepAlive>(client, lease_);
  stream->send();
  const bool is_alive = stream->read_ttl() > 0;
  if (!is_alive && lease_lost_after() < Millis(0)) lease_lost_after_ = since(started_);
  require(is_alive, "the renewed lease expired");
  keep_alive_ = std::move(stream);
}

// The lease has no key: on a busy machine it could expire before a key is attached.
void Bystander::abandon_lease(const Client& client) {
  if (abandoned_.id == 0) {
    const Clock::time_point requested = Clock::now();
    const pb::LeaseGrantResponse lease = client.call(&Lease::LeaseGrant, field("TTL", 2));
    abandoned_ = {lease.id(), requested + std::chrono::seconds(lease.ttl())};
  }
  while (client.call(&Lease::LeaseTimeToLive, field("ID", abandoned_.id)).grantedttl() > 0) {
    expiry_delay_ = std::max(expiry_delay(), since(abandoned_.earliest_expiry));
    std::this_thread::sleep_for(Millis(100));
  }
  abandoned_.id = 0;
  require(Clock::now() >= abandoned_.earliest_expiry, "the abandoned lease expired early");
}

}  // namespace quorate::test::bystander
