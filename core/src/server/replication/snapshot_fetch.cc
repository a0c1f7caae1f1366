#include "server/replication/snapshot_fetch.h"

#include <algorithm>
#include <utility>

#include "base/buggify.h"
#include "peer/methods.h"
#include "server/state/members_record.h"
#include "snapshot/request.h"

namespace quorate::server {
namespace {

using plugin::Code;
using plugin::Status;

constexpr uint64_t kMillisecond = 1'000'000;
constexpr uint32_t kWindow = 4;  // chunks asked for
// Those, and the ones that wait to be written: the sender goes on reading while this member syncs a table.
constexpr uint32_t kMostBuffered = 16;
// Chunks that come together share the way: on a slow one none of them would be there in time.
constexpr uint64_t kSlowAnswer = 2000 * kMillisecond;
constexpr uint64_t kAnswerTime = 30'000 * kMillisecond;
constexpr uint64_t kLongAnswerTime = 120'000 * kMillisecond;  // after a timeout
constexpr uint64_t kFirstPause = 100 * kMillisecond;
constexpr uint64_t kLongestPause = 2000 * kMillisecond;
// A pause of this length, such as the sync of a table, may be made up for within the rate limit.
constexpr uint64_t kRateCredit = 250 * kMillisecond;
constexpr uint32_t kMostDamaged = 16;

bool is_passing(api::GrpcCode code) {
  return code == api::GrpcCode::kUnavailable || code == api::GrpcCode::kDeadlineExceeded ||
         code == api::GrpcCode::kCanceled || code == api::GrpcCode::kResourceExhausted;
}

}  // namespace

void delete_engine(const Runtime& runtime, Task close, std::string path) {
  runtime.executor->offload(Lane::kEngine, std::move(close), [runtime, path = std::move(path)] {
    runtime.executor->offload(
        Lane::kBulk, [files = runtime.files, path] { (void)remove_tree(*files, path); }, nullptr);
  });
}

SnapshotFetch::SnapshotFetch(Parts parts, raft::SnapshotOffer offer, Done done)
    : parts_(std::move(parts)), offer_(std::move(offer)), done_(std::move(done)) {}

SnapshotFetch::~SnapshotFetch() = default;

void SnapshotFetch::start() {
  progress_ns_ = not_before_ns_ = now();
  work(
      Lane::kBulk, [this] { return prepare(); }, [this] { ask_more(); });
}

void SnapshotFetch::cancel() {
  over_ = true;
  done_ = nullptr;
  parts_.runtime.executor->cancel(std::exchange(timer_, 0));
  if (!working_) clean_up();
}

void SnapshotFetch::give_up() {
  if (!over_ && !is_here_)
    finish(Status(Code::kRetryable, "the member that offered it is not the leader any more"));
}

void SnapshotFetch::work(Lane lane, UniqueFunction<Status()> work, UniqueFunction<void()> then) {
  working_ = true;
  auto status = std::make_shared<Status>();
  parts_.runtime.executor->offload(
      lane, [self = shared_from_this(), status, work = std::move(work)]() mutable { *status = work(); },
      [self = shared_from_this(), this, status, then = std::move(then)]() mutable {
        working_ = false;
        if (over_) return clean_up();
        if (!status->ok()) return finish(*status);
        progress_ns_ = now();
        then();
      });
}

Status SnapshotFetch::prepare() {
  if (Status s = parts_.directory.new_engine_directory(parts_.options.engine_name, &directory_); !s.ok())
    return s;
  return snapshot::Receiver::open({.files = parts_.runtime.files,
                                   .engine = parts_.options.engine,
                                   .engine_options = parts_.options.engine_options,
                                   .is_volatile = parts_.options.store.is_volatile,
                                   .directory = parts_.directory.path(directory_),
                                   .index_records = parts_.options.store.index_records.value_or(false)},
                                  &receiver_);
}

// ---- Asking
// ---------------------------------------------------------------------------------------------------------

void SnapshotFetch::ask_more() {
  if (over_ || is_here_) return;
  const uint64_t time = now();
  const uint64_t timeout =
      stream_ == 0 && !has_timed_out_ ? parts_.options.patience_ns : parts_.options.resume_ns;
  if (time - progress_ns_ > timeout) {
    return finish(Status(Code::kRetryable, "the leader has sent nothing for " +
                                               std::to_string(timeout / 1'000'000'000) + " seconds"));
  }
  const uint64_t window = stream_ == 0 || buggify("snapshot: one chunk at a time") || is_slow_ ? 1 : kWindow;
  while (time >= not_before_ns_ && under_way_ < window) {
    const uint64_t ahead = next_ask_ - next_write_;
    if (!again_.empty()) {
      ask(again_.extract(again_.begin()).value());
    } else if (next_ask_ < end_ && ahead < (window == 1 ? 1 : kMostBuffered)) {
      ask(next_ask_++);
    } else {
      break;
    }
  }
  arm(time < not_before_ns_ ? not_before_ns_ : progress_ns_ + timeout + kMillisecond);
}

void SnapshotFetch::arm(uint64_t at_ns) {
  Executor& executor = *parts_.runtime.executor;
  executor.cancel(timer_);
  timer_ = executor.at(at_ns, [weak = weak_from_this()] {
    if (auto self = weak.lock()) {
      self->timer_ = 0;
      self->ask_more();
    }
  });
}

void SnapshotFetch::ask(uint64_t number) {
  const std::string bytes =
      encode(snapshot::ChunkRequest{offer_.snapshot.index, offer_.snapshot.term, stream_, number});
  ++under_way_;
  parts_.hooks.call(
      offer_.from, peer::kSnapshotMethod, plugin::Buffer::copy_of({bytes.data(), bytes.size()}),
      now() + (has_timed_out_ ? kLongAnswerTime : kAnswerTime),
      [weak = weak_from_this(), number, since = now()](const api::RpcError& error, plugin::Buffer reply) {
        if (auto self = weak.lock()) self->answered(number, since, error, reply);
      });
}

void SnapshotFetch::answered(uint64_t number, uint64_t asked_ns, const api::RpcError& error,
                             const plugin::Buffer& reply) {
  --under_way_;
  // The first chunk may be small, and says nothing of the way then.
  if (const bool late = now() - asked_ns > kSlowAnswer; late || (error.ok() && number != 0)) is_slow_ = late;
  has_timed_out_ = is_slow_ && (has_timed_out_ || now() - asked_ns >= kAnswerTime);
  if (over_ || is_here_) return;
  if (error.grpc_code == api::GrpcCode::kOutOfRange) {
    // Asked ahead, past the end.
    end_ = std::min(end_, number);
    return ask_more();
  }
  if (!error.ok() && !is_passing(error.grpc_code)) return finish(Status(Code::kRetryable, error.text));
  const char* wrong = error.ok() ? take(number, reply) : nullptr;
  if (wrong != nullptr && ++damaged_ > kMostDamaged) return finish(Status(Code::kCorruption, wrong));
  if (error.ok() && wrong == nullptr) {
    pause_ns_ = 0;
    progress_ns_ = now();
    if (const uint64_t rate = parts_.options.bytes_per_second; rate != 0)
      not_before_ns_ = std::max(not_before_ns_, now() - std::min(now(), kRateCredit)) +
                       reply.size() * 1'000'000'000 / rate;
    write_next();
  } else {
    if (error.grpc_code == api::GrpcCode::kResourceExhausted) progress_ns_ = now();  // it is busy for us
    again_.insert(number);
    pause_ns_ = std::clamp(2 * pause_ns_, kFirstPause, kLongestPause);
    not_before_ns_ = std::max(not_before_ns_, now() + pause_ns_);
  }
  ask_more();
}

// Null, or what is wrong with it.
const char* SnapshotFetch::take(uint64_t number, const plugin::Buffer& reply) {
  snapshot::Chunk chunk;
  if (!open_chunk(reply.view(), &chunk).ok() || buggify("snapshot: a chunk comes damaged"))
    return "chunks of the snapshot arrive damaged";
  if (chunk.number != number || (stream_ != 0 && chunk.stream != stream_) || chunk.stream == 0)
    return "received chunks that were not requested";
  stream_ = chunk.stream;
  here_[number] = reply;
  return nullptr;
}

// ---- Writing
// --------------------------------------------------------------------------------------------------------

void SnapshotFetch::write_next() {
  if (working_ || over_) return;
  auto at = here_.find(next_write_);
  if (at == here_.end()) return;
  plugin::Buffer chunk = std::move(at->second);
  here_.erase(at);
  work(
      Lane::kBulk,
      [this, chunk] {
        Status status = receiver_->add(chunk.view());
        return status.ok() && receiver_->loader().next() == 1 ? check_head() : status;
      },
      [this] {
        ++next_write_;
        const std::optional<mvcc::Contents>& contents = receiver_->loader().head().state.contents;
        progress_.report(receiver_->loader().records(), contents ? contents->records.count : 0);
        if (!receiver_->loader().complete()) {
          write_next();
          return ask_more();
        }
        is_here_ = true;
        events_ = parts_.hooks.store_events();
        parts_.runtime.executor->cancel(std::exchange(timer_, 0));
        report_opening();
        work(
            Lane::kRead, [this] { return open_store(); }, [this] { compare(); });
      });
}

Status SnapshotFetch::check_head() const {
  const snapshot::Head& head = receiver_->loader().head();
  if (head.state.applied != offer_.snapshot.index || head.state.applied_term != offer_.snapshot.term)
    return Status(Code::kCorruption, "the snapshot is of index " + std::to_string(head.state.applied.value) +
                                         ", and index " + std::to_string(offer_.snapshot.index.value) +
                                         " was offered");
  Membership members;
  if (!decode_members(head.members, &members))
    return Status(Code::kCorruption, "the members in the snapshot are malformed");
  for (MemberId id : offer_.snapshot.config.members())
    if (members.find(id.value) == nullptr)
      return Status(Code::kCorruption, "the snapshot does not name all members that vote in it");
  return {};
}

// ---- Opening
// --------------------------------------------------------------------------------------------------------

Status SnapshotFetch::open_store() {
  if (Status s = receiver_->close(); !s.ok()) return s;
  const std::string path = parts_.directory.path(directory_);
  mvcc::StoreOptions options = parts_.options.store;
  options.checks_values = true;
  options.on_open_step = [flag = has_opened_more_] { *flag = true; };
  if (options.is_volatile) options.load = snapshot::load_kept(parts_.runtime.files, path, true);
  return mvcc::Store::open(parts_.runtime, parts_.options.engine, path, parts_.options.engine_options,
                           options, std::move(events_), &store_, &recovered_);
}

// The leader waits for install_ns after a member's last request. So while the store is being read, this asks
// for a chunk past the end now and then, which leaders of every release refuse at no cost.
void SnapshotFetch::report_opening() {
  timer_ = 0;
  if (over_) return;
  if (has_opened_more_->exchange(false)) ask(next_write_);
  timer_ = parts_.runtime.executor->at(now() + parts_.options.patience_ns / 2, [weak = weak_from_this()] {
    if (auto self = weak.lock()) self->report_opening();
  });
}

// What the engine gives back must be what the leader's holds.
void SnapshotFetch::compare() {
  const mvcc::State& state = receiver_->loader().head().state;
  if (recovered_.applied != state.applied || recovered_.revision != state.revision ||
      recovered_.compacted != state.compacted || store_->state_hash() != state.state_hash)
    return finish(
        Status(Code::kCorruption, "the engine opens with a different state than was written to it"));
  if (recovered_.digest != receiver_->loader().digest())
    return finish(Status(Code::kCorruption, "the engine returns other records than were written to it"));
  finish({});
}

void SnapshotFetch::finish(const Status& status) {
  auto self = shared_from_this();
  over_ = true;
  parts_.runtime.executor->cancel(std::exchange(timer_, 0));
  Received received;
  if (status.ok()) {
    received = {.meta = offer_.snapshot,
                .directory = std::exchange(directory_, {}),
                .members = receiver_->loader().head().members,
                .store = std::move(store_),
                .recovered = std::move(recovered_)};
  }
  if (!working_) clean_up();
  std::exchange(done_, nullptr)(status, std::move(received));
}

// REQUIRES: no helper works for this.
void SnapshotFetch::clean_up() {
  here_.clear();
  if (directory_.empty()) return receiver_.reset();
  auto receiver = std::make_shared<std::unique_ptr<snapshot::Receiver>>(std::move(receiver_));
  Task retired = store_ ? mvcc::Store::retire(std::move(store_)) : Task([] {});
  delete_engine(
      parts_.runtime,
      [receiver, retired = std::move(retired)]() mutable {
        receiver->reset();
        retired();
      },
      parts_.directory.path(std::exchange(directory_, {})));
}

}  // namespace quorate::server
