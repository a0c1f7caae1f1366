// One snapshot on its way to this member: chunks come from the leader, a few asked for at a time, and go into
// a fresh directory; then the store is opened from there and compared with what the leader says of it.
//
//   preparing ─▶ fetching (ask, check, write) ─▶ opening ─▶ done
//
// Broken connections are waited out: the next chunk to ask for is all there is to remember. [loop]; what
// blocks runs on helper lanes, one piece at a time.
#pragma once

#include <atomic>
#include <map>
#include <memory>
#include <set>
#include <string>

#include "server/replication/snapshots.h"
#include "snapshot/chunk.h"
#include "snapshot/receiver.h"
#include "telemetry/progress.h"

namespace quorate::server {

// Runs `close`, which ends an engine's use, then deletes its directory, on helper lanes. What stays is
// deleted at the next start.
void delete_engine(const Runtime& runtime, Task close, std::string path);

class SnapshotFetch : public std::enable_shared_from_this<SnapshotFetch> {
 public:
  struct Parts {
    Runtime runtime;
    DataDir& directory;
    const SnapshotsOptions& options;
    const Snapshots::Hooks& hooks;  // call and store_events are used
  };
  // Called once, on the loop; not after cancel().
  using Done = UniqueFunction<void(const plugin::Status&, Received)>;

  SnapshotFetch(Parts parts, raft::SnapshotOffer offer, Done done);
  ~SnapshotFetch();

  void start();
  // Nothing is called any more; what was fetched is deleted.
  void cancel();
  // Ends with an error, unless everything has arrived.
  void give_up();
  const raft::SnapshotOffer& offer() const { return offer_; }

 private:
  // Runs `work` on a lane, then `then` on the loop with its outcome, unless the fetch was cancelled.
  void work(Lane lane, UniqueFunction<plugin::Status()> work, UniqueFunction<void()> then);
  plugin::Status prepare();
  void ask_more();
  void ask(uint64_t number);
  void answered(uint64_t number, uint64_t asked_ns, const api::RpcError& error, const plugin::Buffer& reply);
  const char* take(uint64_t number, const plugin::Buffer& reply);
  void write_next();
  plugin::Status check_head() const;
  plugin::Status open_store();
  void report_opening();
  void compare();
  void finish(const plugin::Status& status);
  void clean_up();
  void arm(uint64_t at_ns);
  uint64_t now() { return parts_.runtime.executor->clock().monotonic_ns(); }

  Parts parts_;
  const raft::SnapshotOffer offer_;
  Done done_;
  bool over_ = false;
  bool is_here_ = false;  // all of it
  bool working_ = false;  // a helper has `receiver_`, `store_` and what goes with them

  std::string directory_;  // a name
  std::unique_ptr<snapshot::Receiver> receiver_;
  mvcc::Store::Events events_;
  std::unique_ptr<mvcc::Store> store_;
  mvcc::Recovered recovered_;
  // The store keeps its options, and so outlives this with a reference to it.
  const std::shared_ptr<std::atomic<bool>> has_opened_more_ = std::make_shared<std::atomic<bool>>();
  telemetry::Progress progress_{parts_.runtime, "receiving a snapshot", "records"};

  uint64_t stream_ = 0;  // 0: the head has not come
  uint64_t next_ask_ = 0;
  uint64_t next_write_ = 0;
  uint64_t end_ = UINT64_MAX;                // the leader has no chunk from here on
  std::set<uint64_t> again_;                 // that were asked for in vain
  std::map<uint64_t, plugin::Buffer> here_;  // and not written yet
  uint32_t damaged_ = 0;
  uint64_t pause_ns_ = 0;
  uint64_t under_way_ = 0;      // questions
  bool has_timed_out_ = false;  // since a chunk last came quickly
  bool is_slow_ = true;         // the way, until a chunk has come soon
  uint64_t not_before_ns_ = 0;  // of the next question: pace, and pauses after failures
  uint64_t progress_ns_ = 0;
  TimerId timer_ = 0;
};

}  // namespace quorate::server
