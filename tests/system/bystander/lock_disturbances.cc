// Waiters for a lock or an election that fail. There must be one holder afterwards, and it must know that.
#include "system/bystander/disturbances.h"

namespace quorate::test::bystander {
namespace {

enum class Contest { kLock, kElection };

// A Lock or Campaign call on its own thread, with its own lease.
class Contender {
 public:
  // Returns when its key is in the queue.
  Contender(const Scenario& s, size_t member, Contest contest, const std::string& name)
      : scenario_(s), client_(s.connect(member)), contest_(contest), lease_(client_.grant(3600)) {
    const int64_t ahead = client_.count(name + "/");
    thread_ = std::jthread([this, name](const std::stop_token& stop) {
      contend({client_.channel, client_.token, stop}, field("name", name) + field("lease", lease_));
    });
    s.await([&] { return client_.count(name + "/") > ahead; }, "a contender did not enter the queue");
  }

  bool is_waiting() const { return !has_returned_; }
  // Waits for the end of the call.
  bool wins() const {
    scenario_.await([this] { return !is_waiting(); }, "a contender got no response");
    return !held_.key().empty();
  }
  void release() const {
    if (contest_ == Contest::kLock) {
      client_.call(&Lock::Unlock, field("key", held_.key()));
    } else {
      v3electionpb::ResignRequest request;
      *request.mutable_leader() = held_;
      client_.call(&Election::Resign, request);
    }
  }
  void revoke_lease() const { client_.call(&Lease::LeaseRevoke, field("ID", lease_)); }

 private:
  void contend(const Client& client, const std::string& request) {
    try {
      if (contest_ == Contest::kLock) {
        held_.set_key(client.call(&Lock::Lock, request).key());
      } else {
        held_ = client.call(&Election::Campaign, request).leader();
      }
    } catch (const CallError&) {
      held_.Clear();
    }
    has_returned_ = true;
  }

  const Scenario& scenario_;
  const Client client_;
  const Contest contest_;
  const int64_t lease_;
  v3electionpb::LeaderKey held_;
  std::atomic<bool> has_returned_ = false;
  std::jthread thread_;
};

void stop_member_of_waiter(Scenario& s, Contest contest) {
  s.once("stop the waiter's member", [&s, contest, client = s.connect(1)](int64_t) {
    const Contender holder(s, 1, contest, "contested"), waiter(s, 0, contest, "contested");
    require(holder.wins() && waiter.is_waiting(), "the first contender is not the only holder");
    s.testbed.stop_member(0);
    require(!waiter.wins(), "two contenders won");
    holder.release();
    s.await([&] { return client.count("contested/") == 0; }, "a caller that got an error is now the holder");
    s.testbed.start_member(0);
  });
}

void revoke_lease_of_candidate(Scenario& s) {
  s.repeat("election", {.pause = Millis(200)}, [&s](int64_t step) {
    const std::string name = numbered("election", step);
    const Contender a(s, 0, Contest::kElection, name), b(s, 0, Contest::kElection, name),
        c(s, 0, Contest::kElection, name);
    require(a.wins() && b.is_waiting() && c.is_waiting(), "the first candidate is not the only leader");
    b.revoke_lease();
    a.release();
    require(c.wins(), "the remaining candidate did not win");
    require(!b.wins(), "two candidates won");
  });
}

}  // namespace

Disturbances lock_disturbances() {
  return {
      {.name = "lock_at_stopped_member",
       .description = "A follower stops while a `Lock` waits there",
       .prepare = [](Scenario& s) { stop_member_of_waiter(s, Contest::kLock); },
       .at_follower = true,
       .pairable = false},
      {.name = "campaign_at_stopped_member",
       .description = "A follower stops while a `Campaign` waits there",
       .prepare = [](Scenario& s) { stop_member_of_waiter(s, Contest::kElection); },
       .at_follower = true,
       .pairable = false},
      {"candidate_loses_lease", "A waiting candidate loses its lease", revoke_lease_of_candidate},
  };
}

}  // namespace quorate::test::bystander
