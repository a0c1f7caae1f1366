// Snapshots between members: at the leader frozen views that others fetch, at a follower the one that it
// fetches, up to a complete store in a directory of its own.
//
//   leader    Ready::need_snapshot ─▶ need() ─▶ view frozen ─▶ hook offer ─▶ on_request() for each chunk
//   follower  Ready::snapshot_offers ─▶ fetch() ─▶ chunks into a fresh directory ─▶ verified, opened as a
//             store ─▶ hook install ─▶ the caller's switch: RaftCore::install_snapshot, the log's Base,
//             the store; the old directory goes when that Base is durable
//
// Until the Base that names the new directory is durable, a crash finds the old one in force and untouched; a
// start removes every directory that Base does not name. Nothing here writes the log or decides anything.
//
// [loop], [no-block]: disks and engines are reached on helper lanes. The hooks are called on the loop, never
// inside a call of the caller's.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "mvcc/store.h"
#include "peer/acceptor.h"
#include "peer/link.h"
#include "quorate/plugin/storage.h"
#include "quorate/runtime.h"
#include "raft/raft.h"
#include "server/disk/data_dir.h"
#include "telemetry/node_metrics.h"

namespace quorate::server {

// A snapshot that has arrived: verified, synced, and open.
struct Received {
  raft::SnapshotMeta meta;  // as offered
  std::string directory;    // a name, for wal::Base
  std::string members;      // for wal::Base: encode_members(), members_record.h
  std::unique_ptr<mvcc::Store> store;
  mvcc::Recovered recovered;  // for Applier::restore
};

struct SnapshotsOptions {
  plugin::Engine* engine = nullptr;  // outlives this
  std::string engine_name;
  std::vector<std::pair<std::string, std::string>> engine_options;
  mvcc::StoreOptions store;                  // of the store that is opened; is_volatile counts here, too
  uint64_t bytes_per_second = 128ull << 20;  // that a follower asks for at most; 0: no limit
  uint64_t patience_ns = 60'000'000'000;     // without progress: a transfer is given up, a view let go
  uint64_t resume_ns = 300'000'000'000;      // the same once it has begun, when there is work to lose
  uint64_t install_ns = 1'800'000'000'000;   // and once the member has everything, and opens it
  uint64_t chunk_bytes = 1 << 20;
};

class SnapshotFetch;

class Snapshots {
 public:
  struct Hooks {
    // ---- At the leader.
    std::function<mvcc::Store*()> store;  // the one in force; null: none
    // The members as wal::Base has them. The view's own records go on top of them: member/<id> sets one,
    // removed/<id> takes one away (members_record.h).
    std::function<std::string()> base_members;
    std::function<void(MemberId, const raft::SnapshotMeta&)> offer;  // RaftCore::offer_snapshot
    std::function<void(MemberId)> refuse;  // none can be made now: RaftCore::report_snapshot(member, false)
    // Whether the member still is in want of a snapshot (ProgressState::kSnapshot) and this member leads.
    std::function<bool(MemberId)> wants;
    // ---- At a follower.
    std::function<void(MemberId to, std::string_view method, plugin::Buffer request, uint64_t deadline_ns,
                       peer::Reply)>
        call;                                                // on the bulk lane: Peers::call_bulk
    std::function<void(const raft::SnapshotOffer&)> failed;  // RaftCore::snapshot_failed
    // The switch (see above). What is not wanted any more goes to discard().
    std::function<void(Received)> install;
    std::function<mvcc::Store::Events()>
        store_events;  // for the new store; it reports before it is installed
  };

  // `runtime`'s parts and `directory` are borrowed.
  Snapshots(const Runtime& runtime, DataDir& directory, SnapshotsOptions options, Hooks hooks);
  ~Snapshots();
  Snapshots(const Snapshots&) = delete;
  Snapshots& operator=(const Snapshots&) = delete;

  // Leader: the member needs a snapshot, of that index at least: its log goes on behind it. One that is out
  // already is shared.
  void need(MemberId member, Index least = Index());
  // Leader: a call of peer::kSnapshotMethod. False: it is another's, and both arguments are as they were.
  bool on_request(peer::Request& request, peer::Answer& answer);
  // Leader: the log behind this index is needed by members that fetch or install a snapshot; Index max: by
  // none. Entries that a member lacks after its installation are for the caller to keep: by its match index.
  Index pinned() const;
  // No snapshot leaves any more: this member does not lead, say.
  void release_all();

  // Follower: fetches what is offered; what it fetched before is given up without a word.
  void fetch(const raft::SnapshotOffer& offer);
  // Or about to say that it failed.
  bool fetching() const { return incoming_ != nullptr || pause_timer_ != 0; }
  // Follower: `leader` leads. What another one had offered is given up, unless all of it is here.
  void led_by(MemberId leader);
  // Follower: the index of a snapshot that the disk had no room for; 0: none, or another one has arrived.
  Index no_room_for() const { return no_room_for_; }

  // Closes a store that nothing uses any more and deletes its directory (a name), both on a helper lane: the
  // old one, once the Base that names the new one is durable; or a received one that came too late. Reads
  // that wait in the store are dropped unanswered. No store: it could not be opened.
  void discard(std::unique_ptr<mvcc::Store> store, std::string directory);

  // For the metrics, by the other member.
  using Transfers = std::map<MemberId, telemetry::TransferMetrics>;
  const Transfers& sent() const { return sent_; }
  const Transfers& received() const { return received_; }
  bool is_sending(MemberId member) const;
  bool is_receiving(MemberId member) const;

  // Everything ends; no hook is called any more. To be called before the loop ends; the destructor may run
  // after it, when helper threads have finished.
  void stop();

 private:
  class Outgoing;

  std::shared_ptr<Outgoing> share(MemberId member, Index least);
  void fetched(const plugin::Status& status, Received received);
  void refuse(MemberId member);
  bool is_warning_due(MemberId member);
  void housekeeping();

  const Runtime runtime_;
  DataDir& directory_;
  const SnapshotsOptions options_;
  const Hooks hooks_;
  std::vector<std::shared_ptr<Outgoing>> outgoing_;
  std::shared_ptr<SnapshotFetch> incoming_;
  uint64_t fetch_began_ns_ = 0;
  Transfers sent_, received_;
  std::map<MemberId, uint64_t> next_warning_ns_;
  uint32_t failures_ = 0;  // of fetching, one after the other
  Index no_room_for_;
  TimerId pause_timer_ = 0;  // after a failure
  TimerId timer_ = 0;
  std::shared_ptr<bool> alive_ = std::make_shared<bool>(true);  // false: stopped
};

}  // namespace quorate::server
