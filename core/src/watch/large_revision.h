// One revision that is too large to be kept for a watcher: a delete of very many keys, say, or of large ones
// where what was before is wanted. Its events are read from history twice, to learn how long they are and to
// send them, part by part, as the client reads; and yet they are one response, or its fragments. The stream
// sends nothing else meanwhile, and whatever the client does, it costs one part.
//
// [loop]
#pragma once

#include <cstdint>
#include <memory>
#include <string_view>

#include "mvcc/store.h"
#include "runtime/in_pieces.h"
#include "runtime/semaphore.h"
#include "watch/kept_parts.h"
#include "watch/send_rounds.h"

namespace quorate::watch {

class LargeRevision : public std::enable_shared_from_this<LargeRevision> {
 public:
  // What all large revisions of a member share.
  class Shared {
   public:
    Shared(Executor& executor, const Options& options, EventSource& source, SendRounds& rounds);
    ~Shared() { reads_->drop_waiters(); }
    const Semaphore& reads() const { return *reads_; }

   private:
    friend class LargeRevision;
    Executor& executor_;
    const Options& options_;
    EventSource& source_;
    SendRounds& rounds_;
    const std::shared_ptr<Semaphore> reads_;  // a part may have megabytes
    KeptParts kept_parts_;
  };

  // All three outlive it. The watcher needs this revision next.
  LargeRevision(Shared& shared, Stream& stream, Watcher& watcher, int64_t revision);
  ~LargeRevision();

  // Begins, or asks again where it was: the hub's store is another one. Goes on in a turn of its own.
  void read();
  void on_writable();
  Watcher& watcher() const { return watcher_; }

 private:
  // Goes on with what the store answers, unless it was asked something else meanwhile.
  template <typename F>
  auto answer(F f);
  void ask();
  void on_history(mvcc::Store::History history);
  void measure(const mvcc::Store::History& history);
  void begin();
  void encode(const mvcc::Store::History& history, std::span<const mvcc::Record> previous);
  void send_part(plugin::Buffer part);
  KeptParts::Key part_key() const;
  bool is_full() const;  // the client has enough to read
  void offer();
  bool begin_fragment();  // false: the client has enough to read
  void wait_for_client();
  void keep_or_let_go();
  void go_on();
  void next_part();
  void fail(mvcc::ReadError error, std::string_view text);

  Shared& shared_;
  Stream& stream_;
  Watcher& watcher_;
  const int64_t revision_;
  uint64_t question_ = 0;
  uint64_t size_ = 0;  // of all events
  uint64_t left_ = 0;  // of them, from this part on
  bool sending_ = false;
  bool waiting_ = false;  // for the client
  bool waits_to_begin_ = false;
  mvcc::Revision at_;    // where this part begins, and
  mvcc::Revision next_;  // the next one; of another revision: there is none
  plugin::Buffer part_;
  bool is_begun_ = false;  // as a fragment
  uint64_t sent_ = 0;      // of it, or of what it was when it was let go of
  const InPieces in_pieces_;
  TimerId release_timer_ = 0;
  Permit permit_;  // to read a part
  KeptParts::Ref kept_;
};

}  // namespace quorate::watch
