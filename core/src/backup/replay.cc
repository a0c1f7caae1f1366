#include "backup/replay.h"

#include <algorithm>
#include <charconv>
#include <limits>

namespace quorate::backup {
namespace {

using plugin::Code;
using plugin::Status;

constexpr int64_t kNever = std::numeric_limits<int64_t>::max();
constexpr std::string_view kLeaseRecord = "lease/";

}  // namespace

Status Replay::scan_base() {
  if (Status s = read_state_records(base_.bolt(), &records_); !s.ok()) return s;
  members_ = read_members(base_.bolt());
  for (auto record = records_.lower_bound(std::string(kLeaseRecord));
       record != records_.end() && record->first.starts_with(kLeaseRecord); record = records_.erase(record)) {
    const auto& [name, ttl] = *record;
    uint64_t id = 0;
    std::from_chars(name.data() + kLeaseRecord.size(), name.data() + name.size(), id, 16);
    std::from_chars(ttl.data(), ttl.data() + ttl.size(), leases_[static_cast<int64_t>(id)].ttl_seconds);
  }
  return base_.bolt().for_each(kKeyBucket, [&](std::string_view key, std::string_view value) {
    mvcc::Revision revision;
    bool is_delete = false;
    mvcc::KeyValueView kv;
    if (!mvcc::parse_record_key(as_bytes(key), &revision, &is_delete) || !mvcc::decode(as_bytes(value), &kv))
      return Status(Code::kCorruption, "the database is damaged: bucket 'key' has a malformed entry");
    // `etcdutl snapshot restore --bump-revision` leaves a record without a key, which counts in etcd's hash.
    if (kv.key.empty()) return obsolete_at_.push_back(kNever), Status();
    take(revision.main, {is_delete, std::string(kv.key), {}, kv.create, kv.version, kv.lease});
    return Status();
  });
}

void Replay::take(int64_t revision, const Event& event) {
  const auto [entry, is_new] = live_.try_emplace(event.key);
  if (!is_new) obsolete_at_[entry->second.record] = revision;
  entry->second = {obsolete_at_.size(), event.create_revision, event.version, event.lease};
  obsolete_at_.push_back(event.is_delete ? revision : kNever);
  if (event.is_delete) live_.erase(entry);
}

bool Replay::follows(int64_t revision, const Event& event) const {
  const auto found = live_.find(event.key);
  if (found == live_.end()) return event.version == 1 && event.create_revision == revision;
  return event.is_delete || (event.version - 1 == found->second.version &&
                             event.create_revision == found->second.create_revision);
}

Status Replay::scan(const ChangeBatch& batch, int64_t last, bool with_state) {
  const auto mismatch = [&](int64_t revision) {
    return Status(Code::kCorruption,
                  "its revision " + std::to_string(revision) + " does not continue the history");
  };
  if (batch.end.revision - std::ssize(batch.revisions) > revision_)
    return mismatch(batch.end.revision - std::ssize(batch.revisions) + 1);
  for (const ChangedRevision& changed : batch.revisions) {
    if (changed.revision <= revision_ || changed.revision > last) continue;
    for (const Event& event : changed.events) {
      if (!follows(changed.revision, event)) return mismatch(changed.revision);
      take(changed.revision, event);
    }
    revision_ = changed.revision;
  }
  if (revision_ == batch.end.revision && std::ssize(live_) != batch.end.keys) return mismatch(revision_);
  if (with_state) return take_state(batch), Status();
  // A lease too many only expires, so grants count even if they may be later than `last`.
  for (const LeaseGrant& grant : batch.granted)
    if (const Lease& lease = leases_[grant.id]; lease.has_ended || lease.ttl_seconds == 0) set_ttl(grant);
  return {};
}

void Replay::take_state(const ChangeBatch& batch) {
  compacted_ = std::max(compacted_, batch.compacted > 0 ? batch.compacted : -1);
  if (batch.all_leases) {
    for (auto& [id, lease] : leases_) lease.has_ended = true;
    for (const int64_t id : *batch.all_leases) leases_[id].has_ended = false;
  }
  for (const LeaseGrant& grant : batch.granted) set_ttl(grant);
  for (const int64_t id : batch.ended) leases_[id].has_ended = true;
  if (batch.auth) set_auth(*batch.auth);
  if (!batch.members.empty()) members_ = batch.members;
}

void Replay::set_auth(const StateRecords& auth) {
  std::erase_if(records_, [](const auto& record) { return is_auth_record(record.first); });
  records_.insert(auth.begin(), auth.end());
}

std::unordered_map<int64_t, std::string> Replay::leases_without_ttl() const {
  std::unordered_map<int64_t, std::string> found;
  for (const auto& [name, key] : live_) {
    if (key.lease == 0) continue;
    const auto lease = leases_.find(key.lease);
    if (lease == leases_.end() || lease->second.ttl_seconds == 0) found.try_emplace(key.lease, name);
  }
  return found;
}

Status Replay::flush(size_t min_bytes) {
  if (buffer_.size() < min_bytes) return {};
  Status status = output_(buffer_);
  buffer_.clear();
  return status;
}

Status Replay::write_record(std::string_view key, std::string_view value) {
  if (written_records_ == obsolete_at_.size())
    return {Code::kInvalid, "the input changed between two readings"};
  if (obsolete_at_[written_records_++] > compacted_) writer_.put(key, value);
  return flush(1u << 20);
}

Status Replay::write_base(Output output) {
  output_ = std::move(output);
  buffer_ = BoltWriter::header({});
  return base_.bolt().for_each(
      kKeyBucket, [&](std::string_view key, std::string_view value) { return write_record(key, value); });
}

Status Replay::write(const ChangeBatch& batch) {
  std::string bytes;
  for (const ChangedRevision& changed : batch.revisions) {
    if (changed.revision <= written_revision_ || changed.revision > revision_) continue;
    written_revision_ = changed.revision;
    mvcc::Revision at{changed.revision, 0};
    for (const Event& event : changed.events) {
      const mvcc::KeyValueView kv{
          event.key,     event.value, event.create_revision, event.is_delete ? 0 : at.main,
          event.version, event.lease};
      bytes.resize(mvcc::encoded_size(kv));
      mvcc::encode(kv, reinterpret_cast<uint8_t*>(bytes.data()));
      if (Status s = write_record(as_text(mvcc::RecordKey(at, event.is_delete).view()), bytes); !s.ok())
        return s;
      ++at.sub;
    }
  }
  return {};
}

Status Replay::finish(std::string* header) {
  if (written_records_ != obsolete_at_.size())
    return {Code::kInvalid, "the input changed between two readings"};
  if (!leases_without_ttl().empty()) return {Code::kInvalid, "the TTL of a key's lease is not known"};
  writer_.end_bucket(kKeyBucket);

  // A poll can see a lease end before the watch has shown the deletion of its keys.
  for (const auto& [name, key] : live_)
    if (key.lease != 0) leases_[key.lease].has_ended = false;
  for (const auto& [id, lease] : leases_)
    if (!lease.has_ended && lease.ttl_seconds != 0)
      records_[lease_record_name(id)] = std::to_string(lease.ttl_seconds);
  StateWriter state(&writer_);
  for (const auto& [name, record] : records_)
    if (Status s = state.add(name, record); !s.ok()) return s;
  // Whoever restores the file chooses the members anew, and is notified of those that are left out.
  state.finish({revision_, compacted_, base_.summary().applied, {}}, members_);
  *header = BoltWriter::header(writer_.finish());
  return flush(0);
}

}  // namespace quorate::backup
