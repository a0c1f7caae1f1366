// The other members, as this one talks to them: a control and an append lane to each, Raft's messages out and
// in, and calls. Snapshots have the bulk lane to themselves, which is there while it is of use.
//
// [loop] Messages given to send() leave at flush(), once per turn of the loop. Messages may be lost; a call's
// outcome may stay unknown; nothing arrives that its frame's checksum does not vouch for.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "peer/acceptor.h"
#include "peer/link.h"
#include "peer/membership_conflicts.h"
#include "peer/twin_guard.h"

namespace quorate::peer {

struct Self {
  ClusterId cluster;
  MemberId member;
  std::string node_id;   // of the log
  std::string software;  // version
  uint32_t priority = 0;
  bool is_copy = false;  // as Hooks::on_copy last said, before this start
};

class Peers {
 public:
  struct Hooks {
    std::function<void(MemberId from, raft::Message)> on_message;
    std::function<bool(Request, Answer)> on_request;  // false: unknown method
    // What this member has durably promised, for its Hellos; and what it remembers of another's promises.
    std::function<Promised()> own_promises;
    std::function<Promised(MemberId)> remembered;
    // Fills in what a Welcome says of this member's log; may be empty.
    std::function<void(MemberId, Welcome*)> tell_log;
    std::function<std::vector<std::string>()> own_urls;  // may be empty: nobody is told
    std::function<bool()> had_leader;                    // since the start
    // The node_id that the cluster knows of a member; empty: none yet. Whoever comes with another one is
    // refused, and nothing is sent to it.
    std::function<std::string(MemberId)> known_node;
    // A member greeted us, or answered our greeting.
    std::function<void(MemberId, const Hello&)> on_greeted;
    std::function<void(MemberId, const Welcome&)> on_welcome;
    // Its process is gone: the connection closed, and a new one was refused.
    std::function<void(MemberId)> on_gone;
    // It takes this process for a second one, as long as it has not noticed the end of the one before.
    std::function<void(MemberId)> on_doubted;
    // Whether this process counts as a copy has changed. It must be remembered beyond a restart.
    std::function<void(bool is_copy)> on_copy;
    // Messages to it were lost.
    std::function<void(MemberId)> on_unreachable;
    // A member says that we were removed, or that our data directory is not ours. `left_behind`: it has all
    // that we can have acknowledged.
    std::function<void(MemberId, bool left_behind)> on_removed;
    std::function<void(MemberId)> on_other_directory;
  };
  // Borrows `dialer`; `runtime`'s parts, too.
  Peers(const Runtime& runtime, Dialer& dialer, Self self, Hooks hooks);
  ~Peers();

  // Adds a member or changes its URLs.
  void set(MemberId member, const std::vector<std::string>& urls);
  // Forgets it, and refuses it from now on; its connections end in a moment. `shared`: how much of its log is
  // surely known here.
  void remove(MemberId member, Promised shared);

  void send(raft::Envelope envelope);
  void flush();
  void call(MemberId to, std::string_view method, plugin::Buffer request, uint64_t deadline_ns, Reply done) {
    call_on(plugin::Lane::kControl, to, method, std::move(request), deadline_ns, std::move(done));
  }
  // The same on the control lane or the append lane.
  void call_on(plugin::Lane lane, MemberId to, std::string_view method, plugin::Buffer request,
               uint64_t deadline_ns, Reply done);

  // The same on the bulk lane. It is dialled when it is needed, and closed when it has been idle for a while;
  // calls wait until it is open or could not be opened.
  void call_bulk(MemberId to, std::string_view method, plugin::Buffer request, uint64_t deadline_ns,
                 Reply done);

  // Since when the control lane to it is open, on the loop's clock; 0: it is not.
  uint64_t connected_since_ns(MemberId member) const;
  // Whether its machine said, when it was called last, that nobody listens there. False: who knows.
  bool is_down(MemberId member) const;
  // Null: it is not known.
  const telemetry::PeerMetrics* metrics(MemberId member) const { return counters(member); }
  const MembershipConflicts& conflicts() const { return conflicts_; }
  const TwinGuard& twins() const { return twins_; }
  // Its wall clock is at least this far ahead of ours, or behind if negative.
  void on_clock_offset(MemberId member, int64_t offset_ms);

  // Calls of other members (methods.h), from listeners of role peer.
  void on_call(const plugin::CallInfo& info, plugin::ServerWriter* writer, plugin::StreamReader** out) {
    acceptor_.on_call(info, writer, out);
  }
  // Lets go of everybody.
  void stop(const api::RpcError& why);

 private:
  struct Peer;
  struct BulkCall;
  void start_bulk(MemberId member, Peer& peer, BulkCall call);
  void watch_bulk(MemberId member, Peer& peer);
  void bulk_idle(MemberId member);
  void close_bulk(Peer& peer);
  std::optional<api::RpcError> judge_hello(const Hello& hello, Welcome* welcome);
  std::optional<api::RpcError> judge_twin(const Hello& hello, Welcome* welcome);
  void set_copy(bool is_copy);
  void meet(const Hello& hello);
  void reach(MemberId member, const std::vector<std::string>& urls);
  Hello hello_to(MemberId member, plugin::Lane lane) const;
  std::unique_ptr<Link> link_to(MemberId member, plugin::Lane lane);
  void expect_calls(MemberId member);
  void offer_calls(MemberId member);
  void link_down(MemberId member, plugin::Lane lane, const plugin::Status& why, bool was_open, bool refused);
  void refused(MemberId member, const api::RpcError& error);
  bool knows(MemberId member, const std::string& node_id) const;
  telemetry::PeerMetrics* counters(MemberId member) const;
  void forget(MemberId member);

  const Runtime runtime_;
  Dialer& dialer_;
  const Self self_;
  uint64_t boot_ = 0;  // of this process
  const Hooks hooks_;
  std::map<MemberId, std::unique_ptr<Peer>> peers_;
  std::map<MemberId, Promised> removed_;  // and how much of their logs is surely known here
  std::set<MemberId> strangers_;  // of peers_: they called, and are no members as far as is known here
  std::vector<std::unique_ptr<Peer>>
      forgotten_;  // until the end of the turn: their links may be on the stack
  std::string last_refusal_;
  MembershipConflicts conflicts_;
  bool is_copy_ = self_.is_copy;
  TwinGuard twins_{runtime_, dialer_, [this](MemberId to) { return hello_to(to, plugin::Lane::kBulk); }};
  Acceptor acceptor_;
  bool stopped_ = false;
  std::shared_ptr<bool> alive_ = std::make_shared<bool>(true);
};

}  // namespace quorate::peer
