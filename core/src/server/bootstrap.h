// Opens a member's data directory: recovers the log and the store, or initializes a new member, or joins a
// running cluster. Damaged parts are replaced where other members can supply their contents.
//
// open() blocks and runs before the loop does; the rest is [loop].
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "server/disk/open_rules.h"
#include "server/member/member_env.h"
#include "server/member/member_status.h"
#include "server/member/raft_storage.h"
#include "server/replication/joiner.h"
#include "server/silence_check.h"
#include "server/state/replicated_state.h"

namespace quorate::server {

// Work that opening has left for the running node.
struct OpenResult {
  // The store is being rebuilt from the log, up to this index; 0: it is not.
  Index replay_until;
  // The directory of a damaged store that a snapshot will replace; empty: none.
  std::string damaged_store;
  // The members that --force-new-cluster drops, and where the log ended that they shared.
  Membership dropped_members;
  peer::Promised shared_log;
  // What their removal adds to the revision, because they may have given out revisions that this member
  // lacks.
  uint64_t bump = 0;
};

class Bootstrap {
 public:
  // `store_events` makes the callbacks for each store that is opened.
  Bootstrap(MemberEnv& env, MemberStatus& status, ReplaceableState& state, RaftStorage& storage,
            std::function<mvcc::Store::Events()> store_events)
      : env_(env),
        status_(status),
        state_(state),
        storage_(storage),
        store_events_(std::move(store_events)) {}

  // Fills the state, log and Raft core. A new member of a running cluster is only marked as
  // joining: join() does the rest. So is a member that obeys --force-new-cluster only if others are silent.
  // Errors are for the operator, and say what to do.
  plugin::Status open();
  // Learns the member's id from the cluster, then creates and opens its data. Or it checks for that silence,
  // and then opens the data. `done` runs once, unless the node stops first.
  void join(UniqueFunction<void(const plugin::Status&)> done);
  void cancel_join() {
    joiner_.reset();
    silence_check_.reset();
  }
  void on_call_while_joining(const plugin::CallInfo& info) {
    if (silence_check_) silence_check_->on_call(info);
  }
  const OpenResult& result() const { return result_; }

  // Rewrites the identity file on a worker thread, after a change of members.
  void update_identity();

 private:
  FileSystem& files() const { return *env_.runtime.files; }
  OpenRules rules() const { return {env_.runtime, env_.options, env_.data_dir, env_.host.dialer != nullptr}; }

  // ---- A new member
  plugin::Status found_cluster();
  // Makes `log` a founder's. `records` must be the next append.
  plugin::Status found_with_log(wal::Recovered* log, wal::Batch* records);
  plugin::Status create_log(wal::Base base, const wal::Metadata& metadata, Term term);
  wal::Metadata new_metadata() const;

  // ---- An existing member
  plugin::Status open_existing();
  plugin::Status open_store(const wal::Recovered& log, mvcc::Recovered* recovered);
  plugin::Status restore(wal::Recovered log, const mvcc::Recovered& recovered);
  void restore_raft(wal::Recovered log, const mvcc::Recovered& recovered);
  plugin::Status decide_force(const wal::Recovered& log);
  void check_silence(UniqueFunction<void(const plugin::Status&)> done);
  void remember_force(const wal::Recovered& log) const;
  plugin::Status force_new_cluster(wal::Recovered* log);
  void warn_if_initial_cluster_differs() const;
  bool warn_if_peer_urls_differ() const;

  // ---- Replacing what is damaged or lost
  plugin::Status replace_lost_log();
  plugin::Status begin_new_log(const NewLog& new_log);
  plugin::Status renew_log(const LogNote& note);
  plugin::Status replace_state(const plugin::Status& why, const wal::Recovered& log,
                               mvcc::Recovered* recovered);
  plugin::Status replay_log(const plugin::Status& why, const wal::Recovered& log, mvcc::Recovered* recovered);

  // ---- The identity file
  void refresh_identity() const;
  LogNote identity() const;

  MemberEnv& env_;
  MemberStatus& status_;
  ReplaceableState& state_;
  RaftStorage& storage_;
  const std::function<mvcc::Store::Events()> store_events_;
  std::unique_ptr<Joiner> joiner_;
  std::vector<MemberInfo> must_be_silent_;  // for --force-new-cluster; not empty until that is checked
  std::unique_ptr<SilenceCheck> silence_check_;
  std::optional<bool> were_silent_;
  OpenResult result_;
  bool forces_ = false;  // --force-new-cluster is set, and not used up
};

}  // namespace quorate::server
