// Removes the keys of Lock and Campaign calls that ended without success. Such a key would come to hold the
// lock for a client that does not know it.
//
// All calls of one lease share a key, also at different members. Three rules keep the key of a holder safe:
//   - A key is removed only if its last write is still that of the failed call.
//   - That write must have created the key, or found an older key ahead of it. So no call held it before.
//   - A call succeeds only if the key's last write is its own, or one that was granted.
//
// [loop] Owned by the ServiceContext. Its queue is in memory only.
#pragma once

#include <cstdint>
#include <deque>
#include <memory>
#include <set>
#include <string>

#include "quorate/runtime.h"
#include "server/rpc/caller.h"

namespace quorate::server {

class ServiceContext;

class LockCleaner {
 public:
  struct Claim {
    Caller caller;
    std::string key;
    int64_t revision = 0;  // of the write to undo; 0: none
    bool is_granted = false;
  };

  explicit LockCleaner(ServiceContext& context) : context_(context) {}
  LockCleaner(const LockCleaner&) = delete;
  LockCleaner& operator=(const LockCleaner&) = delete;

  // A call shares its claim with its writes in flight. When the last owner drops a claim that was not
  // granted, the key is removed, with retries until that succeeds. A claim may outlive the cleaner.
  std::shared_ptr<Claim> open_claim(Caller caller, std::string key);

  // A call has succeeded with the write at `revision`, which is therefore never undone. Only the latest ones
  // are remembered.
  void note_granted(int64_t revision);
  bool was_granted(int64_t revision) const { return granted_.contains(revision); }

  // Ends the open Lock and Campaign calls. From then on, their handlers must refuse new ones.
  void drain();
  bool is_draining() const { return is_draining_; }
  // Runs `done` once no claim is left, possibly before this returns, or else at the deadline. The cleaner is
  // closed by then.
  void finish(uint64_t deadline_ns, Task done);
  // Starts nothing more, and runs no callback.
  void close() { self_.reset(); }

 private:
  void release(Claim claim);
  void schedule();
  void run();
  void remove(Claim claim);
  void on_removal_ended(Claim claim, bool succeeded);
  size_t unfinished() const { return open_claims_ + queue_.size() + in_flight_; }
  void stop();

  ServiceContext& context_;
  std::shared_ptr<LockCleaner> self_{this, [](LockCleaner*) {}};  // null: closed
  std::deque<Claim> queue_;
  std::set<int64_t> granted_;
  size_t open_claims_ = 0, in_flight_ = 0;
  bool is_failing_ = false;  // the last removal has failed
  bool is_scheduled_ = false;
  bool is_draining_ = false;
  Task finished_;
};

}  // namespace quorate::server
