#include "server/state/replicated_state.h"

#include "base/assert.h"
#include "server/state/members_record.h"

namespace quorate::server {
namespace {

// The shortest lease, as in etcd: 1.5 election timeouts, rounded up to whole seconds.
int64_t min_ttl_seconds(const NodeOptions& o) {
  const uint64_t ms = o.election_ms / o.heartbeat_ms * 3 / 2 * o.heartbeat_ms;
  return static_cast<int64_t>((ms + 999) / 1000);
}

}  // namespace

ReplicatedState::ReplicatedState(const NodeOptions& options)
    : lessor(min_ttl_seconds(options)), tokens(options.auth_token_ttl_ns) {}

bool ReplicatedState::is_learner() const {
  const MemberInfo* self = membership.find(membership.self);
  return self != nullptr && self->is_learner;
}

std::unique_ptr<mvcc::Store>* ReplaceableState::prepare_store(std::string directory) {
  QUORATE_ASSERT(generation_ == 0, "a running member gets a store only by a snapshot");
  store_directory_ = std::move(directory);
  return &store_;
}

plugin::Status ReplaceableState::load(std::string base_members, const mvcc::Recovered& recovered,
                                      uint64_t now_ns) {
  QUORATE_ASSERT(has_store(), "the store is opened first");
  base_members_ = std::move(base_members);
  lessor.clear();
  alarms.clear();
  auth.clear();
  tokens.clear();
  v2.clear();
  standby = {};
  applier_ = std::make_unique<Applier>(
      Applier::State{*store_, lessor, alarms, membership, auth, tokens, v2, standby}, slice_keys_);
  return applier_->restore(recovered, now_ns);
}

plugin::Status ReplaceableState::replace(Store next, std::string members, const mvcc::Recovered& recovered,
                                         uint64_t now_ns, Store* old) {
  *old = {std::exchange(store_, std::move(next.store)),
          std::exchange(store_directory_, std::move(next.directory))};
  ++generation_;
  membership.clear();
  if (!decode_members(members, &membership))
    return {plugin::Code::kCorruption, "the members of a snapshot are malformed"};
  return load(std::move(members), recovered, now_ns);
}

void ReplaceableState::retire_store() {
  if (has_store()) mvcc::Store::retire(std::move(store_))();
}

}  // namespace quorate::server
