// Answers that are too large to be in memory as a whole, or for whose records there is no room now. What such
// an answer consists of is laid out first: bytes, and the records of ranges, whose sizes the index knows. It
// goes out while it is read, a little ahead of the client: one that does not read costs a little, and one
// that does gets as much as it asked for, as from etcd. All of it is of one revision, which compaction
// leaves alone meanwhile, unless the client stops reading (mvcc::RangeCursor::rest).
//
// [loop]
#pragma once

#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "mvcc/store.h"
#include "runtime/in_pieces.h"
#include "runtime/semaphore.h"
#include "server/rpc/call.h"
#include "server/state/txn.h"
#include "wire/writer.h"

namespace quorate::server {

class ServiceContext;

// A range that an answer has records of, in 64 bytes and its keys: there may be hundreds in one answer, and
// hundreds of answers that nobody reads.
class AnswerRead {
 public:
  // Of a cursor that is there already.
  AnswerRead(const mvcc::RangeQuery& query, const mvcc::RangeTotals& totals)
      : records(totals.records), bytes(totals.bytes), order_(query.order), target_(query.target) {}
  explicit AnswerRead(const OpOutcome&);
  // What to ask the store; refers to this.
  mvcc::RangeQuery question() const;
  const mvcc::Revision& before() const { return before_; }
  bool is_in_order_of_keys() const {
    return target_ == mvcc::SortTarget::kKey && order_ != mvcc::SortOrder::kDescend;
  }

  int64_t records = 0;
  uint64_t bytes = 0;

 private:
  std::unique_ptr<char[]> keys_;                    // the key, and behind it range_end
  uint64_t key_size_ : 28 = 0, end_size_ : 28 = 0;  // a request has at most 30 MiB
  mvcc::SortOrder order_ : 3 = mvcc::SortOrder::kNone;
  mvcc::SortTarget target_ : 4 = mvcc::SortTarget::kKey;
  bool keys_only_ : 1 = false;
  int64_t limit_ = 0;
  mvcc::Revision before_;
  std::unique_ptr<mvcc::RangeQuery> with_bounds_;  // of revisions: few have them
};

// What an operation's part of the answer says beside its records.
struct AnswerOp {
  OpOutcome::Kind kind = OpOutcome::Kind::kRange;
  bool flag = false;     // of a range: more; of a transaction: succeeded
  size_t ops = 0;        // of a transaction: so many of those that follow are its own
  int64_t revision = 0;  // the header's
  int64_t count = 0;     // of a range or a delete
  std::unique_ptr<AnswerRead> read;
};

class AnswerPlan {
 public:
  struct Part {
    uint32_t text = 0;                 // of the outline, up to here, comes before
    uint32_t field = 0;                // of each of
    std::unique_ptr<AnswerRead> read;  // these records; null once they are sent
  };
  void text(std::string_view bytes);
  void records(uint32_t field, std::unique_ptr<AnswerRead> read);
  // A field that holds what `inner` describes.
  void message(uint32_t field, AnswerPlan inner);
  // It is complete, and may be kept for long.
  void shrink();

  uint64_t size() const { return size_; }
  const std::string& outline() const { return outline_; }  // all but the records
  std::vector<Part>& parts() { return parts_; }

 private:
  std::string outline_;
  std::vector<Part> parts_;
  uint64_t size_ = 0;
};

class LongAnswer : public std::enable_shared_from_this<LongAnswer> {
 public:
  // Answer the call, in its own time: only the client's patience limits it. To a Range whose records were
  // left to a cursor, and to what an entry has done. `permit` is given back when the client has the first
  // bytes.
  static void range(ServiceContext& context, plugin::Ref<UnaryCall> call, const mvcc::RangeQuery& query,
                    const mvcc::RangeResult& result);
  static void op(ServiceContext& context, plugin::Ref<UnaryCall> call, int64_t revision, OpOutcome outcome);
  static void txn(ServiceContext& context, plugin::Ref<UnaryCall> call, int64_t revision, TxnOutcome outcome,
                  Permit permit);

  LongAnswer(ServiceContext& context, plugin::Ref<UnaryCall> call, int64_t revision,
             std::vector<AnswerOp> ops);
  ~LongAnswer();

 private:
  static void start(ServiceContext& context, plugin::Ref<UnaryCall> call, int64_t revision,
                    std::vector<AnswerOp> ops, std::shared_ptr<mvcc::RangeCursor> measured = nullptr,
                    Permit permit = Permit());
  void hold();
  template <typename F>
  auto weakly(F f);
  void later(void (LongAnswer::*step)());
  void measure();
  void measured(const mvcc::RangeTotals& totals);
  bool take_turn(const AnswerRead& read, bool measured);
  void begin(flow::Grant grant = {});
  void step();
  void send_text(size_t end);
  uint64_t part_bytes() const;
  void read(bool again, Permit permit = Permit());
  void received(const mvcc::Fetched& fetched, bool again);
  // Records with their heads; of the store, or ready_.
  struct Lent {
    std::string_view head, rest;
    uint64_t size() const { return head.size() + rest.size(); }
    plugin::Buffer copy(uint64_t from, uint64_t size) const;
  };
  void offer(const Lent& bytes);
  bool nearly_done();
  void wait_for_client();
  void wait_for_memory();
  void keep_or_let_go(const Lent& bytes);
  void go_on();
  void rest(bool resting);
  void on_writable();
  void finish();

  ServiceContext& context_;
  const plugin::Ref<UnaryCall> call_;
  plugin::LongMessage* const message_;  // of the call's writer; null: the answer is put together as a whole
  const int64_t revision_;
  std::vector<AnswerOp> ops_;
  size_t measured_ = 0;                        // of them
  size_t reads_ = 0;                           // that they have
  int64_t records_ = 0;                        // of all reads
  std::shared_ptr<mvcc::RangeCursor> holder_;  // of the oldest read: holds all of them back from compaction
  std::shared_ptr<mvcc::RangeCursor> cursor_;  // of the read whose turn it is
  AnswerPlan plan_;
  size_t at_ = 0;         // part of the plan
  uint64_t read_ = 0;     // bytes of its records
  size_t text_sent_ = 0;  // of its outline
  bool at_once_ = false;
  wire::Writer whole_;
  plugin::Buffer ready_;  // records that the client is given next
  uint64_t sent_ = 0;     // of what was read last
  bool let_go_ = false;
  std::optional<flow::Reservation> kept_;  // ready_, while the client does not read
  flow::Grant grant_;                      // from a wait for memory until the next pieces
  bool waiting_ = false;
  Permit permit_;  // until the client is given something
  const InPieces in_pieces_;
};

}  // namespace quorate::server
