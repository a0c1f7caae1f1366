// How a handler gets a request served by the cluster: proposals, linearizable and serializable reads, and
// requests to the leader. A member that cannot follow the log proxies its calls to the leader.
//
// [loop] Methods that take a call answer its errors themselves, and run their callback only on success.
#pragma once

#include <optional>
#include <string_view>

#include "server/replication/leader_call.h"
#include "server/rpc/call.h"
#include "server/rpc/local_reads.h"
#include "server/state/applier.h"

namespace quorate::server {

struct Replica;

// The source of a standby, as handlers use it. No callback runs after the node has closed.
class Upstream {
 public:
  using ReadWaiter = UniqueFunction<void(const std::optional<api::RpcError>&)>;
  // Neither an error nor a TTL: the cluster has been promoted, and renews the lease itself.
  using Renewed = UniqueFunction<void(const api::RpcError&, std::optional<int64_t> ttl_seconds)>;

  // Has the source answer the call. If the cluster is promoted first, `run_locally` runs instead.
  virtual void forward(plugin::Ref<UnaryCall> call, Task run_locally) = 0;
  // Waits until this member has applied every write that either cluster has acknowledged.
  virtual void read_barrier(ReadWaiter done) = 0;
  virtual void renew(int64_t lease, Renewed done) = 0;
  // Why this member cannot be current; empty: it is, or was a moment ago.
  virtual std::string outage() const = 0;

 protected:
  ~Upstream() = default;
};

class Requests {
 public:
  using OnOutcome = UniqueFunction<void(UnaryCall&, Outcome&)>;
  using Read = UniqueFunction<void(UnaryCall&)>;
  using ReadWaiter = Upstream::ReadWaiter;

  Requests(Replica& replica, LocalReads& local_reads) : replica_(replica), local_reads_(local_reads) {}

  // Proposes the call's request, or `request` in its place.
  void propose(EntryKind kind, plugin::Ref<UnaryCall> call, OnOutcome answer);
  void propose(EntryKind kind, plugin::Buffer request, plugin::Ref<UnaryCall> call, OnOutcome answer);

  // Linearizable: runs `read` once everything that was committed before now is applied.
  void read_barrier(plugin::Ref<UnaryCall> call, Read read);
  void read_index(ReadWaiter waiter);
  // The same for a read of keys, which on a standby waits for the source's writes too.
  void read_keys(ReadWaiter waiter);
  // Serializable: the state may be stale, but never older than what this member has served before, also on
  // the leader's behalf. Where it might be, the read waits or is proxied. `revision`: the one that it names.
  void read_local(plugin::Ref<UnaryCall> call, Read read, int64_t revision = 0);
  // Either of those two for a stream. The error member_is_behind() means that the read must be proxied.
  void await_read(const Call& call, bool is_serializable, int64_t revision, ReadWaiter waiter);
  // The leader's response, or its first part, is about to be passed on.
  void on_proxied_response(api::MethodId method, const plugin::Buffer& response);
  // To be called periodically, after the disks were sampled, and when a snapshot has been installed.
  void tick();
  // This member cannot follow the log, so whatever needs that goes to the leader by relay().
  bool must_proxy() const;
  // Nor can it serve, however slowly, what cannot be proxied.
  bool must_refuse_streams() const;
  // Runs `task` once the entry at `index` is applied; at once if it is.
  void when_applied(Index index, Task task);

  // Asks the leader on behalf of the call's caller, within the request timeout. See LeaderClient::ask.
  void ask_leader(const Call& call, AskCall ask, bool repeatable,
                  UniqueFunction<void(const LeaderAnswer&)> done);
  // For relay.h.
  void call_leader(std::string_view method, plugin::Buffer request, uint64_t timeout_ns,
                   UniqueFunction<void(const api::RpcError&, plugin::Buffer)> done);

  // The server's own time limit for a request, and the error for one that began at `since_ns` and reached it.
  uint64_t timeout_ns() const;
  api::RpcError timeout_error(uint64_t since_ns) const;

  // Null unless the cluster is a standby.
  Upstream* upstream() const;
  void set_upstream(Upstream* upstream) { upstream_ = upstream; }

 private:
  void admit_next_call(UnaryCall& call);
  void await_linearizable(api::MethodId method, ReadWaiter waiter);
  void await_serializable(const Call& call, int64_t revision, ReadWaiter waiter);

  Replica& replica_;
  LocalReads& local_reads_;
  Upstream* upstream_ = nullptr;
};

}  // namespace quorate::server
