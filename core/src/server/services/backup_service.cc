// Maintenance.Snapshot and Maintenance.Downgrade: the ways out to a backup and to another version.
#include <algorithm>
#include <deque>

#include "backup/save.h"
#include "server/services/services.h"
#include "telemetry/log.h"
#include "telemetry/progress.h"

namespace quorate::server::maintenance {
namespace {

constexpr size_t kBlobBytes = 256u << 10;    // well below the 4 MiB that a gRPC client accepts
constexpr size_t kQueuedBlobs = 5;           // about one step: the next is made while these are sent
constexpr uint64_t kMemoryBytes = 4u << 20;  // of a call: the saver's step, and two steps of messages
// The engine cannot free space that its view sees, so a client must keep reading.
constexpr uint64_t kStallSeconds = 60;

plugin::Buffer encode_blob(std::string_view blob, uint64_t remaining) {
  return wire::encode_to_buffer(
      api::SnapshotResponse{.remaining_bytes = remaining, .blob = blob, .version = kEtcdMinorVersion});
}

// The part of a snapshot that runs on a worker thread.
struct SnapshotJob {
  SnapshotJob(mvcc::Store::Frozen frozen, std::vector<backup::Member> members, NewSha256 new_sha256)
      : saver(std::move(frozen), std::move(members), new_sha256()) {}

  void step() {
    std::string_view bytes;
    status = saver.step(&bytes);
    if (!status.ok()) return;
    while (!bytes.empty()) {
      const std::string_view blob = bytes.substr(0, kBlobBytes);
      bytes.remove_prefix(blob.size());
      produced += blob.size();
      messages.push_back(encode_blob(blob, saver.size() - produced));
    }
    if (saver.done()) messages.push_back(encode_blob(saver.digest(), 0));
  }

  backup::Saver saver;
  plugin::Status status;
  uint64_t produced = 0;
  std::vector<plugin::Buffer> messages;
};

// While there is a leader, the snapshot has every write that was acknowledged before the call. Without one it
// has what this member has applied: that is how data leaves a cluster that has lost its quorum. The next step
// is made while the client reads the last.
class SnapshotCall final : public ServerStreamCall {
 public:
  using ServerStreamCall::ServerStreamCall;

  void on_writable() noexcept override { pump(); }
  bool answers_slowly() const override { return true; }

 private:
  bool lasts() const override { return false; }

  void begin(const plugin::Buffer&) override {
    if (context().new_sha256() == nullptr) return finish(api::unimplemented("this program has no SHA-256"));
    if (context().store().engine_state() != mvcc::EngineState::kHealthy)
      return refuse("the storage engine is full or failing");
    if (context().membership().members().size() == 1) return admit();
    if (!context().admin().leader()) return admit_without_leader();
    // Where all disks are full, no barrier may pass, and nobody has more than the leader.
    if (context().admin().is_leader() && !context().admin().disk_errors().empty()) return admit();
    if (context().requests().must_refuse_streams()) return fail_as_behind();
    context().requests().read_index(
        [self = plugin::Ref<SnapshotCall>::share(this)](const std::optional<api::RpcError>& failed) {
          if (self->ended()) return;
          if (!failed) return self->admit();
          if (self->context().admin().stopping()) return self->finish(*failed);
          self->context().admin().leader() ? self->fail_as_behind() : self->admit_without_leader();
        });
  }

  // Not Unavailable, on which etcdctl would try this member again without end.
  void refuse(const std::string& why) {
    finish({api::GrpcCode::kFailedPrecondition,
            "etcdserver: cannot make a snapshot: " + why + "; save from another member"});
  }
  void fail_as_behind() { refuse("this member is behind its cluster"); }

  void admit_without_leader() {
    if (!context().store().applied()) return refuse("this member has not received its cluster's data yet");
    log(LogLevel::kWarn, "saving a snapshot without a leader; it may lack writes that other members have");
    admit();
  }

  void admit(const flow::Grant& grant = {}) {
    const auto self = plugin::Ref<SnapshotCall>::share(this);
    if (ended()) return;
    if (!flow().may_send({kMemoryBytes}, grant))
      return flow().wait_to_send({kMemoryBytes}, {response_does_not_fit(kMemoryBytes)},
                                 [self](flow::Grant granted) { self->admit(granted); });
    flow().charge(kMemoryBytes);
    context().store().freeze([self](const plugin::Status& status, mvcc::Store::Frozen frozen) {
      self->start(status, std::move(frozen));
    });
  }

  void start(const plugin::Status& status, mvcc::Store::Frozen frozen) {
    if (ended()) return;
    if (!status.ok()) return fail(status);
    std::vector<backup::Member> members;
    for (const auto& [id, m] : context().membership().members())
      members.push_back({id, m.name, m.peer_urls, m.client_urls, m.is_learner});
    revision_ = frozen.state.revision;
    job_ = std::make_shared<SnapshotJob>(std::move(frozen), std::move(members), context().new_sha256());
    progress_.emplace(context().runtime(), "sending a snapshot to a client", "bytes");
    restart_stall_timer();
    pump();
  }

  void restart_stall_timer() {
    Executor& executor = *context().runtime().executor;
    executor.cancel(std::exchange(stall_timer_, 0));
    if (ended()) return;
    stall_timer_ = executor.at(executor.clock().monotonic_ns() + kStallSeconds * 1'000'000'000,
                               [self = plugin::Ref<SnapshotCall>::share(this)] { self->on_stall(); });
  }

  void on_stall() {
    stall_timer_ = 0;
    if (queue_.empty()) return restart_stall_timer();  // it is the server that is slow
    fail(plugin::Status(plugin::Code::kIo,
                        "the client has read nothing for " + std::to_string(kStallSeconds) + " s"));
  }

  void pump() {
    if (ended() || !job_ || std::exchange(pumping_, true)) return;
    while (!ended() && !queue_.empty() && !flow().has_much_queued()) {
      send(std::move(queue_.front()));
      queue_.pop_front();
      restart_stall_timer();
    }
    pumping_ = false;
    if (ended() || working_ || queue_.size() > kQueuedBlobs) return;
    if (job_->saver.done()) {
      if (!queue_.empty()) return;
      log(LogLevel::kInfo, "sent a snapshot of revision " + std::to_string(revision_) + ", " +
                               std::to_string(job_->produced) + " bytes");
      return finish_ok();
    }
    working_ = true;
    context().runtime().executor->offload(
        Lane::kBulk, [job = job_] { job->step(); },
        [self = plugin::Ref<SnapshotCall>::share(this)] { self->stepped(); });
  }

  void stepped() {
    working_ = false;
    if (ended()) return;
    if (!job_->status.ok()) return fail(plugin::Status(job_->status));
    if (job_->produced != 0) progress_->report(job_->produced, job_->saver.size());
    for (plugin::Buffer& message : std::exchange(job_->messages, {})) queue_.push_back(std::move(message));
    pump();
  }

  void fail(const plugin::Status& status) {
    const std::string text = std::string("cannot make a snapshot: ") + status.text();
    log(LogLevel::kError, text);
    const bool damaged = status.code() == plugin::Code::kCorruption;
    finish({damaged ? api::GrpcCode::kDataLoss : api::GrpcCode::kUnavailable, "etcdserver: " + text});
  }

  void log(LogLevel level, std::string_view text) { log_at(context().runtime().log, level, text); }

  void ended_now(const api::RpcError&) override {
    job_.reset();  // releases the engine's view
    if (stall_timer_ != 0) context().runtime().executor->cancel(std::exchange(stall_timer_, 0));
  }

  std::shared_ptr<SnapshotJob> job_;
  std::deque<plugin::Buffer> queue_;
  std::optional<telemetry::Progress> progress_;
  int64_t revision_ = 0;
  TimerId stall_timer_ = 0;
  bool working_ = false, pumping_ = false;
};

// MAJOR.MINOR, or a semantic version.
bool is_version(std::string_view text) {
  const std::string_view numbers = text.substr(0, text.find_first_of("-+"));
  const auto dots = std::count(numbers.begin(), numbers.end(), '.');
  return (dots == 2 || (dots == 1 && numbers.size() == text.size())) &&
         numbers.find_first_not_of("0123456789.") == numbers.npos && numbers.find("..") == numbers.npos &&
         numbers.front() != '.' && numbers.back() != '.';
}

}  // namespace

plugin::StreamReader* snapshot(const NewCall& call) { return new SnapshotCall(call); }

// No older etcd reads Quorate's files, so every target is one that is not supported.
void downgrade(ServiceContext& context, plugin::Ref<UnaryCall> call) {
  using Action = api::DowngradeRequest::DowngradeAction;
  wire::Arena arena;
  api::DowngradeRequest request;
  if (!decode_call(*call, arena, &request)) return;
  if (request.action == Action::kValidate || request.action == Action::kEnable) {
    return call->finish(api::rpc_error(is_version(request.version)
                                           ? api::Error::kInvalidDowngradeTargetVersion
                                           : api::Error::kWrongDowngradeVersionFormat));
  }
  if (request.action != Action::kCancel) return call->finish(api::untranslated("etcdserver: unknown method"));
  // etcd returns success when there is nothing to cancel.
  const std::string_view version = kEtcdMinorVersion;
  const api::ResponseHeader header = context.make_header(context.store().revision());
  call->reply(wire::encode_to_buffer(
      api::DowngradeResponse{.header = &header, .version = version.substr(0, version.rfind('.'))}));
}

}  // namespace quorate::server::maintenance
