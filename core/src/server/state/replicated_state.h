// What the log's entries have built, as far as they are applied: the keys, members, leases, users, alarms, v2
// keys and the standby's role. At the same applied index, that data is the same on every member.
//
// Only the applier changes what is replicated. Other classes take it as non-const only for local matters: the
// deadlines of leases, the use of tokens, watchers of v2 keys, and the store's cache.
//
// A snapshot replaces the store and the applier, and refills the other parts in place. So a reference to this
// object or to one of its fields stays valid, but store() and applier() must be fetched on each use.
//
// [loop]
#pragma once

#include <memory>
#include <string>

#include "auth/auth_store.h"
#include "auth/tokens.h"
#include "lease/lessor.h"
#include "mvcc/store.h"
#include "quorate/options.h"
#include "server/state/applier.h"
#include "v2/store.h"

namespace quorate::server {

class ReplicatedState {
 public:
  ReplicatedState(const ReplicatedState&) = delete;
  ReplicatedState& operator=(const ReplicatedState&) = delete;

  Membership membership;
  Alarms alarms;
  lease::Lessor lessor;
  auth::AuthStore auth;
  auth::TokenTable tokens;  // fed by the log, but each member expires its own
  v2::Store v2;
  StandbyState standby;

  // There may be no store while the member joins its cluster, or while the node is destroyed.
  bool has_store() const { return store_ != nullptr; }
  // These REQUIRE has_store(), and applier() also that load() has run. Neither is checked.
  mvcc::Store& store() { return *store_; }
  const mvcc::Store& store() const { return *store_; }
  Applier& applier() { return *applier_; }
  // Rises whenever a snapshot replaces the store. Work that spans iterations of the loop compares it.
  uint64_t generation() const { return generation_; }

  // The log's Base is the snapshot from which it starts. These are its store's directory within the data
  // directory, and its encoded members.
  const std::string& store_directory() const { return store_directory_; }
  const std::string& base_members() const { return base_members_; }

  bool is_learner() const;

 protected:
  explicit ReplicatedState(const NodeOptions& options);
  ~ReplicatedState() = default;

  std::unique_ptr<mvcc::Store> store_;
  std::string store_directory_;
  std::string base_members_;
  std::unique_ptr<Applier> applier_;
  uint64_t generation_ = 0;
};

// The same state, with the right to load and replace it. Server owns it, and gives this type only to
// Bootstrap and StateRepair.
class ReplaceableState final : public ReplicatedState {
 public:
  struct Store {
    std::unique_ptr<mvcc::Store> store;
    std::string directory;
  };

  explicit ReplaceableState(const NodeOptions& options)
      : ReplicatedState(options), slice_keys_(options.apply_slice_keys) {}

  // ---- At a start
  // Records the directory, and returns where mvcc::Store::open() shall put the store that it opens there.
  std::unique_ptr<mvcc::Store>* prepare_store(std::string directory);
  // Loads the store's state records on top of `membership`, which the caller has filled from the log.
  plugin::Status load(std::string base_members, const mvcc::Recovered& recovered, uint64_t now_ns);

  // Replaces everything by a snapshot. The former store goes to `old`, also on an error: a restart would open
  // it until the log's new Base is durable. After an error the state is incomplete, and the member must stop.
  plugin::Status replace(Store next, std::string members, const mvcc::Recovered& recovered, uint64_t now_ns,
                         Store* old);
  // Destroys the store, with the reads that wait in it.
  void retire_store();

 private:
  const uint64_t slice_keys_;
};

}  // namespace quorate::server
