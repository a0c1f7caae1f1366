#include "server/disk/salvage/meta_records.h"

#include <algorithm>

#include "auth/auth_store.h"
#include "backup/buckets.h"
#include "lease/checkpoint.h"
#include "server/disk/salvage/surplus.h"
#include "v2/store.h"
#include "wire/reader.h"

namespace quorate::server::salvage {
namespace {

using MetaRecords = std::map<std::string, std::string>;  // by name, without checksums

std::string meta_key(std::string_view name) { return mvcc::kNodeMetaPrefix + std::string(name); }
std::string root_record(std::string_view prefix) { return std::string(prefix).append(auth::kRoot); }

// Whether the records are the expected ones, if need be after removing some that should have been deleted.
bool reduce_to(const mvcc::Tally& expected, MetaRecords* records) {
  std::vector<std::string> names;
  std::vector<mvcc::Tally> tallies;
  mvcc::Tally surplus;
  for (const auto& [name, record] : *records) {
    const std::string key = meta_key(name);
    names.push_back(name);
    surplus += tallies.emplace_back(mvcc::tally_of_meta(as_bytes(key), as_bytes(with_checksum(key, record))));
  }
  surplus -= expected;
  const auto found = find_surplus(tallies, surplus);
  if (!found) return false;
  for (const size_t i : *found) records->erase(names[i]);
  return true;
}

// Returns false if the lookups show that authentication was never set up.
bool look_up_known_names(const std::set<int64_t>& leases, Reader& from, const Visitor& take) {
  for (const int64_t id : leases)
    from.get(mvcc::kMetaKeyspace, meta_key(backup::lease_record_name(id)), take);
  bool may_have_auth = false;
  for (const std::string& name : {std::string(auth::kEnabledRecord), std::string(auth::kRevisionRecord),
                                  root_record(auth::kUserRecord), root_record(auth::kRoleRecord)})
    if (from.get(mvcc::kMetaKeyspace, meta_key(name), take) != Reader::Found::kAbsent) may_have_auth = true;
  return may_have_auth;
}

bool may_hide_auth_records(const Gap& gap) {
  const std::string prefix = meta_key(auth::kRecordPrefix);
  return gap.before > prefix && (gap.after < prefix || gap.after.starts_with(prefix));
}

// No v2 key is valid without the record of the index. See docs/formats.md.
void restore_v2_index(MetaRecords* records) {
  constexpr uint32_t kModifiedIndexField = 2;
  uint64_t index = 0;
  for (const auto& [name, record] : *records) {
    if (!name.starts_with(v2::kNodeRecord)) continue;
    for (wire::FieldReader fields(record); fields.next();)
      if (fields.is_varint() && fields.number() == kModifiedIndexField)
        index = std::max(index, fields.varint());
  }
  if (index != 0) records->try_emplace("v2/index", std::to_string(index) + " " + std::to_string(index + 1));
}

void remove_orphans(MetaRecords* records) {
  // Without root, nobody could repair the users.
  if (!records->contains(root_record(auth::kUserRecord))) records->erase(std::string(auth::kEnabledRecord));
  restore_v2_index(records);
  v2::Store v2;
  std::erase_if(*records, [&](const auto& entry) {
    return entry.first.starts_with(lease::kCheckpointRecords) ||
           (entry.first.starts_with(v2::kRecordPrefix) && !v2.restore(entry.first, entry.second));
  });
}

}  // namespace

void copy_meta_records(const mvcc::State& state, const std::set<int64_t>& leases, Reader& from, Writer& to,
                       SalvageLoss* loss) {
  MetaRecords records;
  const Visitor take = [&](std::string_view key, std::string_view stored) {
    plugin::ByteView record;
    if (key.empty() || !mvcc::open_record(as_bytes(key), as_bytes(stored), &record)) return false;
    records.emplace(key.substr(1), as_text(record));
    return true;
  };
  const std::vector<Gap> gaps =
      from.scan(mvcc::kMetaKeyspace, meta_key(""), std::string(1, mvcc::kNodeMetaPrefix + 1), take);
  const bool may_have_auth =
      look_up_known_names(leases, from, take) || std::ranges::any_of(records, [](const auto& entry) {
        return entry.first.starts_with(auth::kRecordPrefix);
      });
  loss->is_meta_in_doubt =
      state.contents ? !reduce_to(state.contents->meta, &records) : loss->is_end_unknown || !gaps.empty();
  if (loss->is_meta_in_doubt) {
    // Without a gap, nothing shows which records differ.
    loss->is_auth_in_doubt = gaps.empty() ||
                             (may_have_auth && std::ranges::any_of(gaps, may_hide_auth_records)) ||
                             (records.contains(std::string(auth::kEnabledRecord)) &&
                              !records.contains(root_record(auth::kUserRecord)));
    remove_orphans(&records);
  }
  for (const auto& [name, record] : records)
    to.put(mvcc::kMetaKeyspace, meta_key(name), with_checksum(meta_key(name), record));
}

}  // namespace quorate::server::salvage
