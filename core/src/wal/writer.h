// The live end of the log: queue, batches, segments to come and segments to go. See wal.h for the contract.
//
// One piece of disk work for the log's end is in flight at a time (`busy_`), on Lane::kWal: claiming a spare,
// making it the next segment, or writing one batch. Beside it, on Lane::kBulk and through file handles of
// their own, the writer recycles what release() has freed, and its parts do their work: ZeroFiller, SparePool
// and RetainedSegments. All of them use DiskJobs.
//
// Spares: an append of Raft's own may use the last one; any other leaves one behind, and is refused
// (no_space) while there is none. So a full disk is noticed before it can stop an election.
#pragma once

#include <deque>

#include "base/recent_max.h"
#include "wal/disk_jobs.h"
#include "wal/inline_gate.h"
#include "wal/recovery.h"
#include "wal/retained_segments.h"
#include "wal/spare_pool.h"
#include "wal/zero_filler.h"

namespace quorate::wal {

class Writer : public std::enable_shared_from_this<Writer> {
 public:
  // `tail` and `spares` (of segment_bytes each) are what is on the disk; `file` is the last segment.
  Writer(const Runtime& runtime, const Options& options, plugin::Ref<File> lock, plugin::Ref<File> file,
         Tail tail, const std::vector<uint64_t>& spares, uint64_t next_spare);

  void append(Batch batch, AppendDone done);
  void release(Index index);
  void retain(std::optional<Index> after, uint64_t max_bytes) { retained_.retain(after, max_bytes); }
  Index discarded() const { return retained_.discarded(); }
  void read(const EntryRange& range, const ReadCursor& cursor, uint64_t bytes, ReadDone done);
  void idle_mark();
  void allow_inline(bool allow) { inline_allowed_ = allow; }
  void close();  // no callback runs any more

  bool idle() const { return !busy_ && queue_.empty(); }
  bool failed() const { return !failure_.ok(); }
  Position last() const;
  Position durable() const { return durable_; }
  Position start() const { return state_.terms.start(); }
  Index released() const { return released_; }
  Stats stats() const;

 private:
  struct Request {
    Batch batch;
    AppendDone done;
    Position start;      // index != 0: the record that lets older segments go
    bool mark = false;   // the empty batch of idle_mark()
    bool begun = false;  // all but the entries is in a batch already,
    size_t written = 0;  // and so many of these
    bool own() const { return !mark && batch.is_raft_own(); }
  };
  struct Answer {
    AppendDone done;
    Appended appended;
  };
  // One batch on its way to the disk.
  struct Write {
    plugin::Ref<File> file;
    std::vector<uint8_t> bytes;
    BatchHeader header;
    std::vector<Answer> answers;
    Position last;  // of the log once it is durable
    Position start;
    Status status;
    bool no_space = false;    // the write was refused, and no sync was attempted
    bool was_sealed = false;  // the log before this batch
    uint64_t sync_ns = 0;
    uint64_t write_ns = 0;
    std::optional<uint64_t> running_ns;  // of both, by Options::running_ns
  };

  // What the front of the queue needs before it can be written.
  void pump();
  bool prepare(const Request& front);
  void make_spare();
  void rotate(uint64_t batch_bytes);
  void set_waiting_since(uint64_t ns);
  void write_batch();
  void gather(Write* write);
  bool put(Request* request, Write* write, uint64_t left);
  void run_write(std::shared_ptr<Write> write);
  void finish_write(Write* write);
  void undo_write(Write* write);
  void perform(Write* write);

  const char* objection(const Request& request) const;
  const char* blob_objection(const Batch& batch) const;
  uint64_t room() const { return segment_bytes_ - offset_; }
  uint64_t front_bytes(const Request& request) const;
  void refuse_front(const std::string& why);
  void refuse_all(const std::string& why);
  void refuse_unwritten(AppendDone done);
  void fail(const Status& why);
  void answer(AppendDone done, Status status);

  // Beside the log's end.
  void maintain();
  void drop_released();
  void recycle_front();
  void claim_ahead();

  uint64_t now() const { return clock_->monotonic_ns(); }

  const Runtime runtime_;
  const Options options_;
  const SegmentDirectory directory_;
  Clock* const clock_;
  plugin::Ref<File> lock_;
  DiskJobs jobs_{runtime_, *clock_, [this] { return shared_from_this(); }};

  plugin::Ref<File> file_;
  std::deque<SegmentInfo> segments_;
  uint64_t segment_bytes_;
  uint64_t max_batch_bytes_;  // in the current segment
  uint64_t salt_;
  uint64_t offset_;
  uint64_t next_batch_;
  bool sealed_;
  SparePool spares_;

  LogState state_;               // accepted
  LogState state_before_batch_;  // for undo_write()
  Position durable_;
  Index durable_start_;
  Index released_;

  RetainedSegments retained_{runtime_, directory_, jobs_, options_.segment_bytes};

  std::deque<Request> queue_;
  bool busy_ = false;
  bool closed_ = false;
  bool inline_allowed_ = false;
  InlineGate inline_gate_;
  std::vector<uint8_t> idle_bytes_;  // memory of the batch before, for the next one
  Status failure_;
  uint64_t refusals_unanswered_ = 0;
  std::string full_text_;
  uint64_t waiting_since_ = 0;

  bool start_queued_ = false;
  bool recycling_ = false;
  uint64_t next_release_warning_ns_ = 0;
  ZeroFiller zero_filler_{directory_, jobs_, options_.zero_ahead_bytes, [this] { pump(); }};

  Stats stats_;
  mutable RecentMax recent_max_;
};

}  // namespace quorate::wal
