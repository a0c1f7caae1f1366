#include "server/disk/salvage/replay.h"

#include <set>

#include "api/messages.h"
#include "backup/buckets.h"
#include "server/state/entry.h"
#include "wire/codec.h"

namespace quorate::server::salvage {
namespace {

struct UncertainKeys {
  void add(std::string_view key) { loss.keys[std::string(key)] = KeyLoss::kUncertain; }
  void add(const api::DeleteRangeRequest& request) {
    store.scan(api::Interval::of(request.key, request.range_end),
               [&](std::string_view key, const mvcc::KeyVersion&) {
                 add(key);
                 return true;
               });
  }
  // The decoder limits the depth.
  void add(const api::TxnRequest& txn) {
    for (const auto* branch : {&txn.success, &txn.failure}) {
      for (const api::RequestOp& op : *branch) {
        if (op.request_put != nullptr) add(op.request_put->key);
        if (op.request_delete_range != nullptr) add(*op.request_delete_range);
        if (op.request_txn != nullptr) add(*op.request_txn);
      }
    }
  }
  const mvcc::Store& store;
  SalvageLoss& loss;
};

}  // namespace

bool note_uncertain_keys(const plugin::Buffer& entry, const mvcc::Store& store, SalvageLoss* loss) {
  const std::optional<EntryView> view = decode_entry(entry);
  if (!view) return true;
  wire::Arena arena;
  const auto is = [&](EntryKind kind, auto* request) {
    return view->kind == kind && wire::decode(request, view->request, arena) == wire::DecodeError::kNone;
  };
  UncertainKeys keys{store, *loss};
  // Any write depends on leases, permissions and alarms.
  const bool is_any = loss->is_meta_in_doubt;
  if (api::TxnRequest txn; is(EntryKind::kTxn, &txn)) keys.add(txn);
  if (api::DeleteRangeRequest remove; is_any && is(EntryKind::kDeleteRange, &remove)) keys.add(remove);
  if (api::PutRequest put; is(EntryKind::kPut, &put) && (is_any || put.ignore_value || put.ignore_lease))
    keys.add(put.key);
  // A standby's changes fit only the exact state that they follow.
  return view->kind != EntryKind::kStandbyChanges;
}

void finish_replay(mvcc::Store& store, const lease::Lessor& lessor, int64_t engine_revision,
                   SalvageLoss* loss) {
  for (auto at = loss->keys.begin(); at != loss->keys.end();) {
    const auto version = at->second == KeyLoss::kMissing ? store.get(at->first) : std::nullopt;
    if (version) at->second = KeyLoss::kOlderValue;
    at = version && version->mod.main > engine_revision ? loss->keys.erase(at) : std::next(at);
  }
  std::set<int64_t> missing_leases;
  store.for_each_leased([&](std::string_view key, int64_t lease) {
    if (lessor.exists(lease)) return;
    missing_leases.insert(lease);
    loss->keys.emplace(key, KeyLoss::kNewLease);
  });
  // A watch may begin at the compacted revision, so that one must be whole.
  const int64_t last = loss->last_damaged_revision();
  store.apply(store.applied() + 1, store.state().applied_term, [&](mvcc::Apply& apply) {
    for (const int64_t id : missing_leases)
      apply.set_meta(backup::lease_record_name(id), std::to_string(SalvageLoss::kNewLeaseSeconds));
    if (last == 0 || last < store.compacted()) return;
    if (last == apply.revision()) apply.skip_revisions(1);
    store.compact(apply, last + 1);
  });
  loss->compacted = store.compacted();
}

}  // namespace quorate::server::salvage
