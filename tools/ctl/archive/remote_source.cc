#include "tools/ctl/archive/remote_source.h"

#include <condition_variable>
#include <thread>

#include "tools/ctl/snapshot_file.h"

namespace quorate::ctl::archive {
namespace {

using namespace std::chrono_literals;

pb::RangeRequest count_request(int64_t revision) {
  pb::RangeRequest request;
  request.set_key(std::string(kNoEnd));
  request.set_count_only(true);
  request.set_revision(revision);
  return request;
}

// Some servers first create the watch, and then cancel it.
[[noreturn]] void throw_cancellation(const pb::WatchResponse& response) {
  throw Failure(kError, "the source cancelled the watch: " +
                            (response.compact_revision() != 0 ? "compacted" : response.cancel_reason()));
}

struct Link {
  const Context& context;
  const AgentClock& clock;
  AgentLog& log;
};

class RemoteSource final : public Source {
 public:
  RemoteSource(const Link& link, std::stop_token stop) : link_(link), stop_(std::move(stop)) {}

  std::string check_access() const override;
  Head head(bool in_a_hurry) const override;
  void check_alarms() const override;
  std::optional<int64_t> count_keys(int64_t revision) const override;
  int64_t compacted(int64_t known) const override;
  backup::AuthVersion auth_version() const override;
  std::vector<int64_t> leases() const override;
  std::vector<backup::Member> members() const override;
  std::vector<int64_t> granted_ttls(std::span<const int64_t> leases) const override;
  void download_snapshot(const std::function<void(std::string_view)>& append) const override;
  std::unique_ptr<Follower> follow(uint64_t cluster_id, backup::ChangeAssembler assembler) const override;
  // A watch of all keys that has been created. It does not fail over.
  std::unique_ptr<client::Stream> watch(int64_t start_revision, bool in_fragments) const;

 private:
  template <typename Response>
  Response call(std::string_view method, const Message& request) const {
    return context_.call<Response>(method, request, {.stop = stop_});
  }
  void require_one_cluster() const;

  const Link link_;
  const Context& context_ = link_.context;
  const std::stop_token stop_;
};

class RemoteFollower final : public Follower {
 public:
  RemoteFollower(const Link& link, uint64_t cluster_id, backup::ChangeAssembler assembler)
      : link_(link),
        cluster_id_(cluster_id),
        assembler_(std::move(assembler)),
        thread_([this](const std::stop_token& stop) { run(stop); }) {}

  State state() override;
  backup::ChangeBatch take(std::string* digests) override;
  std::vector<LeaseUse> take_leases() override;
  void reconnect() override;

 private:
  static constexpr uint64_t kMaxBytes = 16 << 20;

  void run(const std::stop_token& stop);
  std::shared_ptr<client::Stream> connect(const RemoteSource& source);
  void read(client::Stream& stream, const std::stop_token& stop);

  const Link link_;
  const uint64_t cluster_id_;
  // Fragments cost etcd time that is quadratic in the number of events, so they are only the way past a
  // response that was too large to receive.
  bool needs_fragments_ = false;
  std::mutex mutex_;  // guards the rest
  std::condition_variable_any below_limit_;
  backup::ChangeAssembler assembler_;
  std::vector<LeaseUse> leases_;
  State state_;
  bool must_reconnect_ = false;
  std::shared_ptr<client::Stream> stream_;
  std::jthread thread_;
};

// Calls rotate over the endpoints, so the backup would mix the two.
void RemoteSource::require_one_cluster() const {
  std::map<uint64_t, std::string> clusters;
  for (const std::string& endpoint : context_.connection()->options().endpoints) {
    pb::MemberListResponse list;
    if (context_.try_call("Cluster/MemberList", pb::MemberListRequest(), list, {1s, stop_, endpoint}).ok())
      clusters.emplace(list.header().cluster_id(), endpoint);
  }
  if (clusters.size() > 1)
    throw Failure(kError, clusters.begin()->second + " and " + clusters.rbegin()->second +
                              " are members of two clusters; correct --endpoints");
}

std::string RemoteSource::check_access() const {
  const std::string version = call<pb::StatusResponse>("Maintenance/Status", pb::StatusRequest()).version();
  std::vector<uint64_t> numbers;
  for (const std::string& part : split(version, '.')) numbers.push_back(to_uint(part).value_or(0));
  const auto is_before = [&](std::initializer_list<uint64_t> release) {
    return std::ranges::lexicographical_compare(numbers, release);
  };
  if (is_before({3, 5}))
    throw Failure(kError,
                  "the source is etcd " + go_quote(version) +
                      ", whose watches can lose events; upgrade it to 3.5 or later, or use `snapshot save`");
  const std::string needs =
      "a backup needs a user with the role root, or from Quorate 0.11 on quorate:backup and read permission "
      "on all keys";
  pb::AuthRoleListResponse roles;
  check(context_.try_call("Auth/RoleList", pb::AuthRoleListRequest(), roles, {.stop = stop_}), kError, needs);
  // The branch that does not run is authorized too, so this reads nothing.
  pb::TxnRequest probe;
  pb::RangeRequest& all_keys = *probe.add_failure()->mutable_request_range() = count_request(0);
  all_keys.set_range_end(std::string(kNoEnd));
  pb::TxnResponse ignored;
  const client::Status read = context_.try_call("KV/Txn", probe, ignored, {.stop = stop_});
  if (read.code == client::Code::kPermissionDenied) check(read, kError, needs);
  require_one_cluster();
  return is_before({3, 5, 22}) ? "etcd before 3.5.22 has known faults in its watches" : "";
}

Source::Head RemoteSource::head(bool in_a_hurry) const {
  client::CallOptions options{.stop = stop_};
  if (in_a_hurry) options.timeout = 1s;
  const auto response = context_.call<pb::RangeResponse>("KV/Range", count_request(0), options);
  return {response.header().cluster_id(), response.header().revision()};
}

void RemoteSource::check_alarms() const {
  const auto status = call<pb::StatusResponse>("Maintenance/Status", pb::StatusRequest());
  for (const std::string& error : status.errors())
    if (error.find("alarm:CORRUPT") != error.npos)
      throw Failure(kError, "it has a CORRUPT alarm; if a standby has taken over, point --endpoints at that");
}

std::optional<int64_t> RemoteSource::count_keys(int64_t revision) const {
  pb::RangeRequest request = count_request(revision);
  request.set_range_end(std::string(kNoEnd));
  pb::RangeResponse response;
  const client::Status status = context_.try_call("KV/Range", request, response, {5min, stop_});
  if (status.code == client::Code::kOutOfRange) return std::nullopt;
  check(status);
  return response.count();
}

// Only a refused watch reports the compacted revision.
int64_t RemoteSource::compacted(int64_t known) const {
  const int64_t probe = std::max<int64_t>(known, 1);
  pb::RangeResponse range;
  client::Status status = context_.try_call("KV/Range", count_request(probe), range, {.stop = stop_});
  if (status.ok()) return known;
  if (status.code != client::Code::kOutOfRange) check(status);
  pb::WatchCreateRequest request;
  request.set_key(std::string(kNoEnd));
  request.set_start_revision(probe);
  const client::CallOptions options{context_.connection()->options().request_timeout, stop_, status.endpoint};
  pb::WatchResponse response;
  status = value_of(client::WatchStream::open(context_.connection(), request, options))->next(response);
  if (response.compact_revision() == 0)
    throw Failure(kError, "cannot learn the compacted revision: " + describe(status));
  return response.compact_revision();
}

backup::AuthVersion RemoteSource::auth_version() const {
  const auto response = call<pb::AuthStatusResponse>("Auth/AuthStatus", pb::AuthStatusRequest());
  return {response.authrevision(), response.enabled()};
}

std::vector<int64_t> RemoteSource::leases() const {
  const auto response = call<pb::LeaseLeasesResponse>("Lease/LeaseLeases", pb::LeaseLeasesRequest());
  std::vector<int64_t> ids;
  for (const pb::LeaseStatus& lease : response.leases()) ids.push_back(lease.id());
  return ids;
}

std::vector<backup::Member> RemoteSource::members() const {
  pb::MemberListRequest request;
  request.set_linearizable(true);
  pb::MemberListResponse list;
  std::vector<backup::Member> members;
  if (!context_.try_call("Cluster/MemberList", request, list, {.stop = stop_}).ok()) return members;
  for (const pb::Member& one : list.members())
    members.push_back({one.id(),
                       one.name(),
                       {one.peerurls().begin(), one.peerurls().end()},
                       {one.clienturls().begin(), one.clienturls().end()},
                       one.islearner()});
  std::ranges::sort(members, {}, &backup::Member::id);
  return members;
}

// The API returns one TTL in a call, so many calls are in flight at once.
std::vector<int64_t> RemoteSource::granted_ttls(std::span<const int64_t> leases) const {
  constexpr size_t kMaxThreads = 64, kCallsPerThread = 4;
  std::vector<int64_t> ttls(leases.size(), -1);
  std::atomic<size_t> next = 0;
  const auto work = [&] {
    for (size_t i = next++; i < leases.size(); i = next++) {
      pb::LeaseTimeToLiveRequest request;
      pb::LeaseTimeToLiveResponse response;
      request.set_id(leases[i]);
      const client::Status status =
          context_.try_call("Lease/LeaseTimeToLive", request, response, {.stop = stop_});
      if (status.ok()) {
        ttls[i] = std::max<int64_t>(response.grantedttl(), 0);
      } else {
        next = leases.size();
        if (!stop_.stop_requested()) link_.log.warn("cannot look a lease up; retrying", describe(status));
      }
    }
  };
  std::vector<std::jthread> threads;
  while (threads.size() < std::min(leases.size() / kCallsPerThread, kMaxThreads)) threads.emplace_back(work);
  work();
  threads.clear();
  return ttls;
}

void RemoteSource::download_snapshot(const std::function<void(std::string_view)>& append) const {
  ctl::download_snapshot(
      *value_of(context_.stream("Maintenance/Snapshot", pb::SnapshotRequest(), {.stop = stop_})), append);
}

std::unique_ptr<client::Stream> RemoteSource::watch(int64_t start_revision, bool in_fragments) const {
  pb::WatchRequest request;
  pb::WatchCreateRequest& create = *request.mutable_create_request();
  create.set_key(std::string(kNoEnd));
  create.set_range_end(std::string(kNoEnd));
  create.set_start_revision(start_revision);
  create.set_fragment(in_fragments);
  auto stream = value_of(context_.connection()->stream("/etcdserverpb.Watch/Watch", {.stop = stop_}));
  stream->write(request);
  pb::WatchResponse response;
  if (!stream->read_within(response, context_.connection()->options().request_timeout))
    throw Failure(kError, "cannot watch: " + describe(stream->status()));
  if (!response.canceled()) return stream;
  stream->discard_token();  // in case it has expired
  throw_cancellation(response);
}

std::unique_ptr<Follower> RemoteSource::follow(uint64_t cluster_id, backup::ChangeAssembler assembler) const {
  return std::make_unique<RemoteFollower>(link_, cluster_id, std::move(assembler));
}

Follower::State RemoteFollower::state() {
  const std::lock_guard lock(mutex_);
  State state = state_;
  state.is_verified &= !must_reconnect_;
  state.is_full = assembler_.bytes() >= kMaxBytes;
  return state;
}

backup::ChangeBatch RemoteFollower::take(std::string* digests) {
  const std::lock_guard lock(mutex_);
  below_limit_.notify_all();
  *digests = assembler_.digests();
  return assembler_.take();
}

std::vector<Follower::LeaseUse> RemoteFollower::take_leases() {
  const std::lock_guard lock(mutex_);
  return std::exchange(leases_, {});
}

void RemoteFollower::reconnect() {
  const std::lock_guard lock(mutex_);
  must_reconnect_ = true;
  if (stream_) stream_->cancel();
}

void RemoteFollower::run(const std::stop_token& stop) {
  const RemoteSource source(link_, stop);
  // Each attempt makes the source count its keys and read its history.
  constexpr std::chrono::milliseconds kMinPause = 250ms, kMaxPause = 4s;
  for (auto pause = kMinPause; !stop.stop_requested();) {
    const int64_t began = link_.clock.steady_ns();
    std::string broken, failure;
    try {
      read(*connect(source), stop);
    } catch (const HistoryBroken& error) {
      broken = error.what();
    } catch (const std::exception& error) {
      failure = error.what();
    }
    std::unique_lock lock(mutex_);
    if (state_.is_verified && link_.clock.steady_ns() - began > 10 * kSecond) pause = kMinPause;
    state_.is_verified = false;
    state_.broken = broken;
    stream_.reset();
    if (!broken.empty() || stop.stop_requested()) return;
    if (std::exchange(must_reconnect_, false)) continue;
    state_.is_failing = true;
    link_.log.warn("cannot follow the source; retrying", failure);
    below_limit_.wait_for(lock, stop, pause, [] { return false; });
    pause = std::min(2 * pause, kMaxPause);
  }
}

std::shared_ptr<client::Stream> RemoteFollower::connect(const RemoteSource& source) {
  std::unique_lock lock(mutex_);
  const backup::Position position = assembler_.position();
  lock.unlock();
  source.require_history(cluster_id_, position);
  const int64_t compacted = source.compacted(0);
  lock.lock();
  const int64_t start = assembler_.watch_start(compacted);
  lock.unlock();
  std::shared_ptr<client::Stream> stream = source.watch(start, std::exchange(needs_fragments_, false));
  lock.lock();
  if (must_reconnect_) stream->cancel();
  assembler_.begin_watch(start);
  state_.is_verified = !assembler_.is_comparing();
  if (std::exchange(state_.is_failing, false)) link_.log.info("following the source again");
  return stream_ = stream;
}

void RemoteFollower::read(client::Stream& stream, const std::stop_token& stop) {
  for (pb::WatchResponse response; stream.read(response);) {
    if (response.canceled() || response.compact_revision() != 0) throw_cancellation(response);
    if (response.header().cluster_id() != cluster_id_)
      throw Failure(kError, "--endpoints names members of two clusters");
    const int64_t now = link_.clock.now_ns();
    std::unique_lock lock(mutex_);
    if (!below_limit_.wait(lock, stop, [this] { return assembler_.bytes() < kMaxBytes; })) return;
    plugin::Status status;
    for (mvccpb::Event& event : *response.mutable_events()) {
      mvccpb::KeyValue& kv = *event.mutable_kv();
      backup::Event change{event.type() == mvccpb::Event::DELETE, std::move(*kv.mutable_key())};
      if (!change.is_delete)
        change = {false,
                  std::move(change.key),
                  std::move(*kv.mutable_value()),
                  kv.create_revision(),
                  kv.version(),
                  kv.lease()};
      if (change.lease != 0) leases_.push_back({change.lease, change.version == 1});
      if (status.ok()) status = assembler_.add(kv.mod_revision(), std::move(change), now);
    }
    // A progress notification may come between fragments.
    if (status.ok() && !response.fragment() && !response.events().empty()) status = assembler_.end_response();
    if (!status.ok()) throw HistoryBroken(status.text());
    state_.is_verified = !assembler_.is_comparing();
  }
  needs_fragments_ = stream.status().code == client::Code::kResourceExhausted;
  throw Failure(kError, "the watch has ended: " + describe(stream.status()));
}

}  // namespace

std::unique_ptr<Source> open_remote_source(const Context& context, const AgentClock& clock, AgentLog& log,
                                           std::stop_token stop) {
  return std::make_unique<RemoteSource>(Link{context, clock, log}, std::move(stop));
}

}  // namespace quorate::ctl::archive
