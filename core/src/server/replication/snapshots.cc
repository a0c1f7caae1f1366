#include "server/replication/snapshots.h"

#include <algorithm>
#include <deque>
#include <utility>

#include "base/buggify.h"
#include "peer/methods.h"
#include "server/disk/log_repair.h"
#include "server/replication/snapshot_fetch.h"
#include "server/state/members_record.h"
#include "snapshot/request.h"
#include "snapshot/source.h"
#include "telemetry/etcd_phrase.h"
#include "telemetry/log.h"

namespace quorate::server {
namespace {

using api::GrpcCode;
using plugin::Code;
using plugin::Status;

constexpr uint64_t kSecond = 1'000'000'000;
// Each keeps what the engine would have removed, and costs a scan of everything.
constexpr size_t kMostOutgoing = 2;
constexpr uint64_t kFirstPause = kSecond / 10;  // after the second failure in a row
constexpr uint64_t kRoomPause = kSecond;  // after the first for want of room, which costs the most writing
// Who asks again later than this has failed, and may have done so because of what the view holds. Sooner, it
// may be a question that was repeated.
constexpr uint64_t kShareAgain = 5 * kSecond;
constexpr size_t kMostCalls = 8;  // of one member that wait

// The members' records of a view, for overlay_members().
class MetaRecords final : public plugin::ReadSink {
 public:
  uint32_t entry(uint64_t, uint32_t, plugin::ByteView key, plugin::ByteView value) noexcept override {
    plugin::ByteView record;
    if (!mvcc::open_record(key, value, &record)) {
      status = Status(Code::kCorruption, "a meta record fails its checksum");
      return 0;
    }
    records.emplace_back(as_text(key).substr(1), as_text(record));
    return 1;
  }
  Status status;
  std::vector<std::pair<std::string, std::string>> records;
};

// Blocking.
Status read_members(plugin::ReadView* view, Membership* members) {
  MetaRecords sink;
  for (std::string_view prefix : {kMemberRecord, kRemovedRecord}) {
    const std::string begin = std::string(1, mvcc::kNodeMetaPrefix) + std::string(prefix);
    std::string end = begin;
    ++end.back();
    plugin::ScanOptions options;
    options.keyspace = mvcc::kMetaKeyspace;
    options.begin = as_bytes(begin);
    options.end = as_bytes(end);
    Status status = view->scan(options, &sink);
    if (!sink.status.ok()) return sink.status;
    if (!status.ok()) return status;
  }
  if (overlay_members(sink.records, members) && !members->members().empty()) return {};
  return Status(Code::kCorruption, "the store's records of the members are malformed");
}

}  // namespace

// One frozen view, and who fetches it.
//
//   freezing ─▶ ready: chunks are read, one after the other ─▶ over: nobody wants it, or the engine let go of
//   it
class Snapshots::Outgoing : public std::enable_shared_from_this<Outgoing> {
 public:
  Outgoing(Snapshots* owner, Index applied)
      : owner_(*owner), alive_(owner->alive_), runtime_(owner->runtime_), pin_(applied) {}
  // The view goes with the source, and may have to wait for the engine.
  ~Outgoing() { drop_source(); }

  struct Member {
    uint64_t seen_ns = 0;  // it asked for something, or was offered it
    uint64_t added_ns = 0;
    bool has_all = false;
    bool offered = false;
    bool fetches = false;
  };

  void freeze(mvcc::Store* store);
  void add(MemberId member) {
    members_[member] = {.seen_ns = now(), .added_ns = now()};
    owner_.sent_.try_emplace(member);
    if (source_) offer(member);
  }
  // Of what a member needs that asks, maybe again: then it has what was offered and the log behind it is
  // gone, or it could not use it. A view that is fetched in vain again and again would else live on, and with
  // it all that was deleted since.
  Index least_for(MemberId member) {
    auto at = members_.find(member);
    if (at == members_.end()) return Index();
    const bool may_go_on = at->second.fetches && !at->second.has_all && now() - ready_ns_ < kShareAgain;
    return !at->second.offered || may_go_on ? pin_ : pin_ + 1;
  }
  void forget(MemberId member) {
    if (members_.erase(member) != 0 && members_.empty()) end({});
  }
  bool matches(MemberId from, const snapshot::ChunkRequest& request) const {
    return !over_ && source_ && members_.count(from) != 0 && meta_.index == request.index &&
           meta_.term == request.term && (request.stream == 0 || request.stream == source_->stream());
  }
  void serve(MemberId from, uint64_t number, peer::Answer answer);
  // Forgets members that need it no longer, or say nothing. False: nobody is left.
  bool tidy();
  void end(const Status& why);
  bool over() const { return over_; }
  bool is_sending(MemberId member) const {
    const auto at = members_.find(member);
    return at != members_.end() && !at->second.has_all;
  }
  Index pin() const { return pin_; }

 private:
  struct Call {
    MemberId from;
    uint64_t number = 0;
    peer::Answer answer;
  };
  // Runs `then` on the loop unless the owner has stopped.
  template <typename F>
  auto guarded(F then) {
    return [self = shared_from_this(), then = std::move(then)]() mutable {
      if (*self->alive_) then();
    };
  }
  void ready(const std::shared_ptr<mvcc::Store::Frozen>& frozen, const Membership& members);
  void offer(MemberId member) {
    members_[member].offered = true;
    owner_.hooks_.offer(member, meta_);
  }
  void read_next();
  void answered(Call call, const Status& status, plugin::Buffer chunk);
  void drop_source();
  uint64_t now() { return runtime_.executor->clock().monotonic_ns(); }

  Snapshots& owner_;
  const std::shared_ptr<bool> alive_;
  const Runtime runtime_;
  Index pin_;
  raft::SnapshotMeta meta_;
  std::shared_ptr<snapshot::Source> source_;  // null: not yet, or not any more
  uint64_t ready_ns_ = 0;
  std::map<MemberId, Member> members_;
  std::deque<Call> calls_;
  bool reading_ = false;
  bool over_ = false;
};

void Snapshots::Outgoing::freeze(mvcc::Store* store) {
  store->freeze([self = shared_from_this(), this](const Status& status, mvcc::Store::Frozen frozen) {
    if (!*alive_ || over_) return;
    if (!status.ok()) return end(status);
    auto shared = std::make_shared<mvcc::Store::Frozen>(std::move(frozen));
    auto members = std::make_shared<Membership>();
    auto read = std::make_shared<Status>();
    if (!decode_members(owner_.hooks_.base_members(), members.get()))
      return end(Status(Code::kCorruption, "the members in the log's base are malformed"));
    runtime_.executor->offload(
        Lane::kBulk, [=] { *read = read_members(shared->view.get(), members.get()); },
        guarded([=, this] { read->ok() ? ready(shared, *members) : end(*read); }));
  });
}

void Snapshots::Outgoing::ready(const std::shared_ptr<mvcc::Store::Frozen>& frozen,
                                const Membership& members) {
  if (over_) return;
  uint64_t stream = 0;
  while (stream == 0) runtime_.random->fill(&stream, sizeof stream);
  meta_ = {frozen->state.applied, frozen->state.applied_term, config_of(members)};
  pin_ = meta_.index;
  const uint64_t chunk_bytes = buggify("snapshot: small chunks", 500'000) ? 1 : owner_.options_.chunk_bytes;
  source_ =
      std::make_shared<snapshot::Source>(stream, std::move(*frozen), encode_members(members), chunk_bytes);
  ready_ns_ = now();
  for (auto& [member, state] : members_) {
    state.seen_ns = ready_ns_;
    offer(member);
  }
}

void Snapshots::Outgoing::serve(MemberId from, uint64_t number, peer::Answer answer) {
  members_[from].seen_ns = now();
  if (!std::exchange(members_[from].fetches, true))
    log_info(runtime_.log, "sending a snapshot to a member",
             {{"remote-peer-id", from},
              {"index", meta_.index},
              telemetry::etcd_phrase("sending database snapshot")});
  if (std::ranges::count(calls_, from, &Call::from) >= static_cast<ptrdiff_t>(kMostCalls))
    return answer({GrpcCode::kResourceExhausted, "too many chunks were asked for at once"}, {});
  calls_.push_back({from, number, std::move(answer)});
  read_next();
}

void Snapshots::Outgoing::read_next() {
  if (reading_ || calls_.empty() || !source_) return;
  reading_ = true;
  auto call = std::make_shared<Call>(std::move(calls_.front()));
  calls_.pop_front();
  auto status = std::make_shared<Status>();
  auto chunk = std::make_shared<plugin::Buffer>();
  runtime_.executor->offload(
      Lane::kBulk,
      [source = source_, call, status, chunk] {
        *status = buggify("snapshot: the view expires") ? Status(Code::kViewExpired, "the view has expired")
                                                        : source->read(call->number, chunk.get());
      },
      guarded([this, call, status, chunk] {
        reading_ = false;
        answered(std::move(*call), *status, std::move(*chunk));
        read_next();
      }));
}

void Snapshots::Outgoing::answered(Call call, const Status& status, plugin::Buffer chunk) {
  auto member = members_.find(call.from);
  if (over_ || member == members_.end())
    return call.answer({GrpcCode::kNotFound, "the snapshot is not on offer any more"}, {});
  member->second.seen_ns = now();
  if (status.ok()) {
    // It may still ask for one again: the source stays until nobody wants it.
    if (source_->last() == call.number && call.number != 0 && !std::exchange(member->second.has_all, true)) {
      telemetry::TransferMetrics& sent = owner_.sent_[call.from];
      ++sent.succeeded;
      sent.duration.observe(now() - member->second.added_ns);
    }
    return call.answer({}, std::move(chunk));
  }
  if (status.code() == Code::kNotFound) return call.answer({GrpcCode::kOutOfRange, status.text()}, {});
  call.answer({GrpcCode::kNotFound, status.text()}, {});
  end(status);
  if (mvcc::Store* store = owner_.hooks_.store(); store != nullptr && status.code() == Code::kCorruption)
    store->report_damage(status.text());
}

bool Snapshots::Outgoing::tidy() {
  const uint64_t time = now();
  std::vector<MemberId> silent;
  for (auto at = members_.begin(); at != members_.end();) {
    const uint64_t patience = at->second.has_all   ? owner_.options_.install_ns
                              : at->second.fetches ? owner_.options_.resume_ns
                                                   : owner_.options_.patience_ns;
    const bool wants = owner_.hooks_.wants(at->first);
    const bool is_silent = wants && time - at->second.seen_ns > patience;
    if (is_silent) silent.push_back(at->first);
    if (is_silent && !at->second.has_all) ++owner_.sent_[at->first].failed;
    at = wants && !is_silent ? std::next(at) : members_.erase(at);
  }
  for (MemberId member : silent) owner_.refuse(member);
  if (members_.empty()) end({});
  return !over_;
}

void Snapshots::Outgoing::end(const Status& why) {
  if (std::exchange(over_, true)) return;
  auto self = shared_from_this();
  for (Call& call : std::exchange(calls_, {}))
    call.answer({GrpcCode::kNotFound, "the snapshot is not on offer any more"}, {});
  drop_source();
  for (const auto& [member, state] : std::exchange(members_, {})) {
    if (!state.has_all) ++owner_.sent_[member].failed;
    if (!why.ok() && owner_.is_warning_due(member))
      log_warn(owner_.runtime_.log, "a snapshot for a member failed",
               {{"remote-peer-id", member},
                {"detail", why.text()},
                telemetry::etcd_phrase("failed to send database snapshot")});
    owner_.refuse(member);
  }
}

void Snapshots::Outgoing::drop_source() {
  if (!source_ || !*alive_) return;
  runtime_.executor->offload(
      Lane::kBulk, [source = std::exchange(source_, nullptr)]() mutable { source.reset(); }, nullptr);
}

// ---- The manager
// ----------------------------------------------------------------------------------------------------

Snapshots::Snapshots(const Runtime& runtime, DataDir& directory, SnapshotsOptions options, Hooks hooks)
    : runtime_(runtime), directory_(directory), options_(std::move(options)), hooks_(std::move(hooks)) {}

Snapshots::~Snapshots() { *alive_ = false; }

// A view that is out already and will do; null: there is none. The member has left all others then.
std::shared_ptr<Snapshots::Outgoing> Snapshots::share(MemberId member, Index least) {
  std::erase_if(outgoing_, [](const auto& outgoing) { return outgoing->over(); });
  for (const auto& outgoing : outgoing_) least = std::max(least, outgoing->least_for(member));
  const auto at = std::find_if(outgoing_.begin(), outgoing_.end(),
                               [&](const auto& outgoing) { return outgoing->pin() >= least; });
  const std::shared_ptr<Outgoing> shared = at == outgoing_.end() ? nullptr : *at;
  for (const auto& outgoing : outgoing_)
    if (outgoing != shared) outgoing->forget(member);
  std::erase_if(outgoing_, [](const auto& outgoing) { return outgoing->over(); });
  return shared;
}

void Snapshots::need(MemberId member, Index least) {
  // Never inside the caller's call.
  runtime_.executor->post([this, alive = alive_, member, least] {
    if (!*alive) return;
    if (auto shared = share(member, least)) return shared->add(member);
    mvcc::Store* store = hooks_.store();
    if (store == nullptr || outgoing_.size() >= kMostOutgoing) return refuse(member);
    if (!store->applied()) {
      if (is_warning_due(member))
        log_warn(runtime_.log, "a member waits for a snapshot, but the cluster has not formed yet",
                 {{"remote-peer-id", member}, {"action", kStartFoundersAsNew}});
      return refuse(member);
    }
    outgoing_.push_back(std::make_shared<Outgoing>(this, store->applied()));
    auto outgoing = outgoing_.back();
    outgoing->add(member);
    outgoing->freeze(store);
    if (timer_ == 0) housekeeping();
  });
}

void Snapshots::refuse(MemberId member) {
  runtime_.executor->post([this, alive = alive_, member] {
    if (*alive && hooks_.wants(member)) hooks_.refuse(member);
  });
}

// Raft asks again with each heartbeat.
bool Snapshots::is_warning_due(MemberId member) {
  const uint64_t now_ns = runtime_.executor->clock().monotonic_ns();
  uint64_t& next_ns = next_warning_ns_[member];
  if (now_ns < next_ns) return false;
  next_ns = now_ns + 10 * kSecond;
  return true;
}

void Snapshots::housekeeping() {
  timer_ = 0;
  std::erase_if(outgoing_, [](const auto& outgoing) { return !outgoing->tidy(); });
  if (outgoing_.empty()) return;
  timer_ = runtime_.executor->at(runtime_.executor->clock().monotonic_ns() + kSecond, [this, alive = alive_] {
    if (*alive) housekeeping();
  });
}

bool Snapshots::on_request(peer::Request& request, peer::Answer& answer) {
  if (request.method != peer::kSnapshotMethod) return false;
  snapshot::ChunkRequest asked;
  if (!decode({request.message.chars(), request.message.size()}, &asked)) {
    answer({GrpcCode::kInvalidArgument, "the request for a chunk is malformed"}, {});
    return true;
  }
  for (const auto& outgoing : outgoing_) {
    if (!outgoing->matches(request.from, asked)) continue;
    outgoing->serve(request.from, asked.number, std::move(answer));
    return true;
  }
  answer({GrpcCode::kNotFound,
          "no snapshot of index " + std::to_string(asked.index.value) + " is on offer to this member"},
         {});
  return true;
}

Index Snapshots::pinned() const {
  Index oldest(UINT64_MAX);
  for (const auto& outgoing : outgoing_)
    if (!outgoing->over()) oldest = std::min(oldest, outgoing->pin());
  return oldest;
}

bool Snapshots::is_sending(MemberId member) const {
  return std::any_of(outgoing_.begin(), outgoing_.end(),
                     [&](const auto& outgoing) { return outgoing->is_sending(member); });
}

bool Snapshots::is_receiving(MemberId member) const { return incoming_ && incoming_->offer().from == member; }

void Snapshots::release_all() {
  for (auto& outgoing : std::exchange(outgoing_, {})) outgoing->end({});
}

void Snapshots::fetch(const raft::SnapshotOffer& offer) {
  runtime_.executor->cancel(std::exchange(pause_timer_, 0));
  if (incoming_) std::exchange(incoming_, nullptr)->cancel();
  log_info(runtime_.log, "fetching a snapshot from a member",
           {{"remote-peer-id", offer.from},
            {"index", offer.snapshot.index},
            telemetry::etcd_phrase("receiving database snapshot")});
  fetch_began_ns_ = runtime_.executor->clock().monotonic_ns();
  received_.try_emplace(offer.from);
  incoming_ = std::make_shared<SnapshotFetch>(
      SnapshotFetch::Parts{runtime_, directory_, options_, hooks_}, offer,
      [this](const Status& status, Received received) { fetched(status, std::move(received)); });
  incoming_->start();
}

// Who does not lead any more has let go of what it offered, if it is there at all: to wait for it would be
// for nothing.
void Snapshots::led_by(MemberId leader) {
  if (!leader || !incoming_ || incoming_->offer().from == leader) return;
  runtime_.executor->post([this, alive = alive_, fetch = incoming_] {
    if (*alive && fetch == incoming_) fetch->give_up();
  });
}

// Raft offers again at once. Where the reason stays, an engine that damages what it is given, say, or a full
// disk, the leader would do nothing but send snapshots. The pause comes before it is told, so that the next
// one is of what there is then.
void Snapshots::fetched(const Status& status, Received received) {
  const raft::SnapshotOffer of = std::exchange(incoming_, nullptr)->offer();
  telemetry::TransferMetrics& metrics = received_[of.from];
  ++(status.ok() ? metrics.succeeded : metrics.failed);
  if (status.ok()) {
    metrics.duration.observe(runtime_.executor->clock().monotonic_ns() - fetch_began_ns_);
    failures_ = 0;
    no_room_for_ = Index();
    log_info(runtime_.log, "a snapshot has arrived",
             {{"remote-peer-id", of.from},
              {"detail", received.directory},
              telemetry::etcd_phrase("received and saved database snapshot")});
    return hooks_.install(std::move(received));
  }
  log_warn(runtime_.log, "a snapshot could not be fetched",
           {{"remote-peer-id", of.from}, {"detail", status.text()}});
  ++failures_;
  uint64_t pause = failures_ < 2 ? 0 : kFirstPause << std::min(failures_ - 2, 5u);
  if (status.code() == Code::kNoSpace) {
    no_room_for_ = of.snapshot.index;
    pause = kRoomPause << std::min(failures_ - 1, 5u);
  }
  if (pause == 0) return hooks_.failed(of);
  pause_timer_ =
      runtime_.executor->at(runtime_.executor->clock().monotonic_ns() + pause, [this, alive = alive_, of] {
        if (!*alive) return;
        pause_timer_ = 0;
        hooks_.failed(of);
      });
}

void Snapshots::discard(std::unique_ptr<mvcc::Store> store, std::string directory) {
  Task close = store ? mvcc::Store::retire(std::move(store)) : Task([] {});
  delete_engine(runtime_, std::move(close), directory_.path(directory));
}

void Snapshots::stop() {
  release_all();
  if (incoming_) std::exchange(incoming_, nullptr)->cancel();
  for (TimerId* timer : {&timer_, &pause_timer_}) runtime_.executor->cancel(std::exchange(*timer, 0));
  *alive_ = false;
}

}  // namespace quorate::server
