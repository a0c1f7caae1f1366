#include "tools/ctl/archive/source.h"

#include "tools/ctl/archive/times.h"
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

}  // namespace

std::string Source::check_access() const {
  const std::string version = call<pb::StatusResponse>("Maintenance/Status", pb::StatusRequest()).version();
  std::vector<uint64_t> numbers;
  for (const std::string& part : split(version, '.')) numbers.push_back(to_uint(part).value_or(0));
  if (numbers < std::vector<uint64_t>{3, 5})
    throw Failure(kError,
                  "the source is etcd " + go_quote(version) +
                      ", whose watches can lose events; upgrade it to 3.5 or later, or use `snapshot save`");
  pb::AuthRoleListResponse roles;
  check(context_.try_call("Auth/RoleList", pb::AuthRoleListRequest(), roles, {.stop = stop_}), kError,
        "a backup needs a user with the role root");
  return numbers < std::vector<uint64_t>{3, 5, 22} ? "etcd before 3.5.22 has known faults in its watches"
                                                   : "";
}

pb::ResponseHeader Source::header(std::optional<client::Duration> timeout) const {
  return context_.call<pb::RangeResponse>("KV/Range", count_request(0), {timeout, stop_}).header();
}

std::optional<Source::Count> Source::count_keys(int64_t revision) const {
  pb::RangeRequest request = count_request(revision);
  request.set_range_end(std::string(kNoEnd));
  pb::RangeResponse response;
  const client::Status status = context_.try_call("KV/Range", request, response, {5min, stop_});
  if (status.code == client::Code::kOutOfRange) return std::nullopt;
  check(status);
  return Count{response.header().cluster_id(), response.header().revision(), response.count()};
}

// Only a refused watch reports the compacted revision.
int64_t Source::compacted(int64_t known) const {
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

pb::AuthStatusResponse Source::auth_status() const {
  return call<pb::AuthStatusResponse>("Auth/AuthStatus", pb::AuthStatusRequest());
}

std::vector<int64_t> Source::leases() const {
  const auto response = call<pb::LeaseLeasesResponse>("Lease/LeaseLeases", pb::LeaseLeasesRequest());
  std::vector<int64_t> ids;
  for (const pb::LeaseStatus& lease : response.leases()) ids.push_back(lease.id());
  return ids;
}

int64_t Source::granted_ttl(int64_t lease) const {
  pb::LeaseTimeToLiveRequest request;
  request.set_id(lease);
  return std::max<int64_t>(call<pb::LeaseTimeToLiveResponse>("Lease/LeaseTimeToLive", request).grantedttl(),
                           0);
}

void Source::download_snapshot(const std::function<void(std::string_view)>& append) const {
  ctl::download_snapshot(
      *value_of(context_.stream("Maintenance/Snapshot", pb::SnapshotRequest(), {.stop = stop_})), append);
}

std::unique_ptr<client::Stream> Source::watch(int64_t start_revision) const {
  pb::WatchRequest request;
  pb::WatchCreateRequest& create = *request.mutable_create_request();
  create.set_key(std::string(kNoEnd));
  create.set_range_end(std::string(kNoEnd));
  create.set_start_revision(start_revision);
  create.set_fragment(true);
  auto stream = value_of(context_.connection()->stream("/etcdserverpb.Watch/Watch", {.stop = stop_}));
  stream->write(request);
  pb::WatchResponse response;
  if (!stream->read_within(response, context_.connection()->options().request_timeout))
    throw Failure(kError, "cannot watch: " + describe(stream->status()));
  if (!response.canceled()) return stream;
  stream->discard_token();  // in case it has expired
  throw_cancellation(response);
}

Follower::Follower(const Context& context, AgentLog& log, uint64_t cluster_id,
                   backup::ChangeAssembler assembler)
    : context_(context),
      log_(log),
      cluster_id_(cluster_id),
      assembler_(std::move(assembler)),
      thread_([this](const std::stop_token& stop) { run(stop); }) {}

Follower::State Follower::state() const {
  const std::lock_guard lock(mutex_);
  State state = state_;
  state.is_verified &= !must_reconnect_;
  state.is_full = assembler_.bytes() >= kMaxBytes;
  state.revision = assembler_.position().revision;
  return state;
}

backup::ChangeBatch Follower::take(std::string* digests) {
  const std::lock_guard lock(mutex_);
  has_room_.notify_all();
  *digests = assembler_.digests();
  return assembler_.take();
}

void Follower::reconnect() {
  const std::lock_guard lock(mutex_);
  must_reconnect_ = true;
  if (stream_) stream_->cancel();
}

void Follower::run(const std::stop_token& stop) {
  const Source source(context_, stop);
  while (!stop.stop_requested()) {
    std::string broken, failure;
    try {
      read(*connect(source), stop);
    } catch (const HistoryBroken& error) {
      broken = error.what();
    } catch (const std::exception& error) {
      failure = error.what();
    }
    std::unique_lock lock(mutex_);
    state_.is_verified = false;
    state_.broken = broken;
    stream_.reset();
    if (!broken.empty() || stop.stop_requested()) return;
    if (std::exchange(must_reconnect_, false)) continue;
    log_.warn("cannot follow the source; retrying", failure);
    has_room_.wait_for(lock, stop, 250ms, [] { return false; });
  }
}

std::shared_ptr<client::Stream> Follower::connect(const Source& source) {
  std::unique_lock lock(mutex_);
  const backup::Position position = assembler_.position();
  lock.unlock();
  const std::string revision = std::to_string(position.revision);
  const pb::ResponseHeader header = source.header();
  if (header.cluster_id() != cluster_id_)
    throw HistoryBroken("the source is another cluster: " + hex(header.cluster_id()));
  if (header.revision() < position.revision)
    throw HistoryBroken("the source was restored: it is at revision " + std::to_string(header.revision()) +
                        ", before " + revision);
  const std::optional<Source::Count> count = source.count_keys(position.revision);
  if (!count) throw HistoryBroken("the source has compacted the changes after revision " + revision);
  if (count->keys != position.keys)
    throw HistoryBroken("the source has another number of keys at revision " + revision +
                        " than its events gave");
  const int64_t compacted = source.compacted(0);
  lock.lock();
  const int64_t start = assembler_.watch_start(compacted);
  lock.unlock();
  std::shared_ptr<client::Stream> stream = source.watch(start);
  lock.lock();
  if (must_reconnect_) stream->cancel();
  assembler_.begin_watch(start);
  state_.is_verified = !assembler_.is_comparing();
  return stream_ = stream;
}

void Follower::read(client::Stream& stream, const std::stop_token& stop) {
  for (pb::WatchResponse response; stream.read(response);) {
    if (response.canceled() || response.compact_revision() != 0) throw_cancellation(response);
    if (response.header().cluster_id() != cluster_id_)
      throw Failure(kError, "--endpoints names members of two clusters");
    const int64_t now = now_ns();
    std::unique_lock lock(mutex_);
    if (!has_room_.wait(lock, stop, [this] { return assembler_.bytes() < kMaxBytes; })) return;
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
      if (status.ok()) status = assembler_.add(kv.mod_revision(), std::move(change), now);
    }
    // A progress notification may come between fragments.
    if (status.ok() && !response.fragment() && !response.events().empty()) status = assembler_.end_response();
    if (!status.ok()) throw HistoryBroken(status.text());
    state_.is_verified = !assembler_.is_comparing();
  }
  throw Failure(kError, "the watch has ended: " + describe(stream.status()));
}

}  // namespace quorate::ctl::archive
