#include "backup/etcd_log.h"

#include <algorithm>
#include <cstdio>
#include <optional>
#include <set>

#include "api/ids.h"
#include "api/messages.h"
#include "auth/auth_store.h"
#include "base/crc32c.h"
#include "wire/codec.h"
#include "wire/reader.h"

namespace quorate::backup {
namespace {

using plugin::Code;
using plugin::Status;

constexpr uint64_t kMaxRecordBytes = uint64_t{1} << 31;
constexpr uint64_t kMaxUnappliedBytes = 256u << 20;
constexpr uint64_t kSector = 512;

enum RecordType : uint64_t { kMetadata = 1, kEntry = 2, kHardState = 3, kChecksum = 4, kSnapshot = 5 };
enum ChangeType : uint64_t { kAdd = 0, kRemove = 1, kUpdate = 2, kAddLearner = 3 };

// Fields 1 to 4 of a message, which is all that the log's messages need.
struct Fields {
  explicit Fields(std::string_view message) {
    wire::FieldReader reader(message);
    while (reader.next()) {
      if (reader.number() >= std::size(number)) continue;
      if (reader.is_varint()) number[reader.number()] = reader.varint();
      if (reader.is_bytes()) bytes[reader.number()] = reader.bytes();
    }
    ok = reader.ok();
  }
  uint64_t number[5] = {};
  std::string_view bytes[5];
  bool ok = false;
};

// The voters and learners of a ConfState.
std::set<uint64_t> ids_of(std::string_view conf_state) {
  std::set<uint64_t> ids;
  wire::FieldReader reader(conf_state);
  while (reader.next()) {
    if (reader.number() <= 2 && reader.is_varint()) ids.insert(reader.varint());
  }
  return ids;
}

// A request of the v2 API stands alone in an entry, or in field 2 of a v3 one. Users' keys are below /1.
bool writes_v2_key(std::string_view request) {
  Fields fields(request);
  if (fields.bytes[3].empty()) fields = Fields(fields.bytes[2]);
  const std::string_view method = fields.bytes[2];
  return (method == "PUT" || method == "POST") && fields.bytes[3].starts_with("/1/");
}

// "<sequence>-<index>.wal", in order.
Status read_exactly(File& file, uint64_t offset, uint64_t size, std::string* out) {
  out->resize(size);
  uint64_t got = 0;
  if (Status s = file.read_at(offset, out->data(), size, &got); !s.ok()) return s;
  return got == size ? Status() : Status(Code::kIo, "a file of etcd's shrank while it was read");
}

// A write that a crash tore has a sector of the zeros that the file was filled with.
bool is_torn(std::string_view frame, uint64_t offset) {
  while (!frame.empty()) {
    const std::string_view sector = frame.substr(0, kSector - offset % kSector);
    if (sector.find_first_not_of('\0') == sector.npos) return true;
    frame.remove_prefix(sector.size());
    offset += sector.size();
  }
  return false;
}

class LogReader {
 public:
  LogReader(FileSystem& files, uint64_t applied, EtcdLog* out)
      : files_(files), applied_(applied), out_(*out) {}

  Status read_segment(const std::string& path, bool last);
  Status finish(const std::string& snap_directory, const BoltReader& database);

 private:
  struct Snapshot {
    uint64_t index = 0, term = 0;
    std::set<uint64_t> ids;  // since etcd 3.5
  };
  bool take(uint64_t type, std::string_view data);
  void take_entry(const Fields& entry);
  Status read_snap_file(const std::string& directory, Snapshot* snapshot);
  Status find_members(const Snapshot& snapshot, const BoltReader& database);

  FileSystem& files_;
  const uint64_t applied_;
  EtcdLog& out_;
  uint32_t crc_ = 0;  // chained over all records
  uint64_t commit_ = 0, entries_ = 0, unapplied_bytes_ = 0;
  std::vector<Snapshot> snapshots_;
  std::map<uint64_t, std::string> changes_, unapplied_;  // by index
};

// A frame is 8 bytes (the record's length; with the top bit set, the top byte says the padding), and a record
// {1 type, 2 checksum, 3 data}. A length of zero ends the segment.
Status LogReader::read_segment(const std::string& path, bool last) {
  plugin::Ref<File> file;
  uint64_t size = 0;
  if (Status s = files_.open(path.c_str(), plugin::kOpenRead, file.out()); !s.ok()) return s;
  if (Status s = file->size(&size); !s.ok()) return s;
  std::string frame;
  for (uint64_t offset = 0; offset + 8 <= size; offset += 8 + frame.size()) {
    const auto damaged = [&] {
      return Status(Code::kCorruption,
                    "etcd's log is damaged: " + path + " at offset " + std::to_string(offset));
    };
    uint64_t head = 0, got = 0;
    if (Status s = file->read_at(offset, &head, sizeof head, &got); !s.ok()) return s;
    if (head == 0) break;
    const uint64_t length = head & ~(uint64_t{0xff} << 56), padding = head >> 63 != 0 ? head >> 56 & 7 : 0;
    if (length > kMaxRecordBytes || length + padding > size - offset - 8) return damaged();
    if (Status s = read_exactly(*file, offset + 8, length + padding, &frame); !s.ok()) return s;
    const Fields record(std::string_view(frame).substr(0, length));
    const std::string_view data = record.bytes[3];
    if (record.ok && record.number[1] == kChecksum) {
      if (crc_ != 0 && crc_ != record.number[2]) return damaged();  // a segment is missing, or cut short
      crc_ = static_cast<uint32_t>(record.number[2]);
      continue;
    }
    crc_ = crc32c(data.data(), data.size(), crc_);
    if (!record.ok || crc_ != record.number[2])
      return last && is_torn(frame, offset + 8) ? Status() : damaged();
    if (!take(record.number[1], data)) return damaged();
  }
  return {};
}

bool LogReader::take(uint64_t type, std::string_view data) {
  const Fields fields(data);
  switch (type) {
    case kMetadata:
      out_.self = fields.number[1];
      out_.cluster = fields.number[2];
      break;
    case kEntry:
      take_entry(fields);
      break;
    case kHardState:
      out_.term = fields.number[1];
      commit_ = fields.number[3];
      break;
    case kSnapshot:
      snapshots_.push_back({fields.number[1], fields.number[2], ids_of(fields.bytes[3])});
      break;
    default:
      return false;
  }
  return fields.ok;
}

// {1 type, 2 term, 3 index, 4 data}. An entry replaces those from its index on.
void LogReader::take_entry(const Fields& entry) {
  const uint64_t index = entry.number[3];
  const std::string_view data = entry.bytes[4];
  ++entries_;
  if (index > out_.last_index + 1 && index - 1 > applied_) out_.far_ahead = true;
  out_.last_index = index;
  changes_.erase(changes_.lower_bound(index), changes_.end());
  unapplied_.erase(unapplied_.lower_bound(index), unapplied_.end());
  if (entry.number[1] != 0) {
    changes_[index] = data;
    return;
  }
  if (writes_v2_key(data)) out_.has_v2_keys = true;
  if (index <= applied_ || data.empty()) return;
  unapplied_bytes_ += data.size();
  if (unapplied_bytes_ > kMaxUnappliedBytes)
    out_.far_ahead = true;
  else
    unapplied_[index] = data;
}

// {1 checksum, 2 {1 the v2 store as JSON, 2 {1 ConfState, 2 index, 3 term}}}
Status LogReader::read_snap_file(const std::string& directory, Snapshot* snapshot) {
  char name[48];
  std::snprintf(name, sizeof name, "/%016llx-%016llx.snap", static_cast<unsigned long long>(snapshot->term),
                static_cast<unsigned long long>(snapshot->index));
  const std::string path = directory + name;
  plugin::Ref<File> file;
  uint64_t size = 0;
  std::string bytes;
  Status status = files_.open(path.c_str(), plugin::kOpenRead, file.out());
  if (status.code() == Code::kNotFound)
    return snapshot->ids.empty() ? Status(Code::kCorruption, "etcd's " + path + " is missing") : Status();
  if (status.ok()) status = file->size(&size);
  if (status.ok() && size <= kMaxRecordBytes) status = read_exactly(*file, 0, size, &bytes);
  if (!status.ok()) return status;
  const Fields outer(bytes), inner(outer.bytes[2]);
  snapshot->ids = ids_of(Fields(inner.bytes[2]).bytes[1]);
  if (!outer.ok || crc32c(outer.bytes[2].data(), outer.bytes[2].size()) != outer.number[1] ||
      snapshot->ids.empty())
    return {Code::kCorruption, "etcd's " + path + " is damaged"};
  // Quotes within values are escaped, so this can only be a node's path.
  if (inner.bytes[1].find(R"("Path":"/1/)") != std::string_view::npos) out_.has_v2_keys = true;
  return {};
}

// The log determines who is a member. The database only adds details: after a restore by etcd 3.4 it still
// lists the cluster that was saved.
Status LogReader::find_members(const Snapshot& snapshot, const BoltReader& database) {
  std::map<uint64_t, Member> known;
  Status status = database.for_each(kMembersBucket, [&](std::string_view, std::string_view json) {
    if (Member member; parse_member(json, &member)) known[member.id] = member;
    return Status();
  });
  if (!status.ok()) return status;
  std::set<uint64_t> ids = snapshot.ids;
  for (const auto& [index, data] : changes_) {
    const Fields change(data);  // {2 type, 3 member, 4 the member as JSON}
    const uint64_t type = change.number[2], id = change.number[3];
    const bool counts = index > snapshot.index;
    Member member;
    if (type == kRemove) {
      if (counts && index <= commit_) ids.erase(id);
    } else if (!change.ok || !parse_member(change.bytes[4], &member)) {
      return {Code::kCorruption,
              "entry " + std::to_string(index) + " of etcd's log is not a known member change"};
    } else if (type == kUpdate) {
      if (index > applied_ && ids.contains(id)) known[id].peer_urls = member.peer_urls;
    } else if (!member.peer_urls.empty()) {  // a promotion has none
      // etcd logs an addition before it finds that the URL is taken.
      const bool rejected = std::any_of(ids.begin(), ids.end(), [&](uint64_t other) {
        return other != id && known[other].peer_urls == member.peer_urls;
      });
      if (counts && !rejected) ids.insert(id);
      if (known[id].peer_urls.empty() || out_.freshly_restored) known[id] = member;
    }
  }
  for (uint64_t id : ids) {
    if (known[id].peer_urls.empty())
      return {Code::kCorruption, "etcd's files have no peer URL for member " + api::to_hex(id)};
    out_.members[id] = known[id];
  }
  return {};
}

Status LogReader::finish(const std::string& snap_directory, const BoltReader& database) {
  if (out_.self == 0 || out_.cluster == 0) return {Code::kCorruption, "etcd's log does not name its member"};
  Snapshot snapshot;
  for (const Snapshot& other : snapshots_) {
    if (other.index <= commit_ && other.index > snapshot.index) snapshot = other;
  }
  if (snapshot.index > out_.last_index) {  // received from a leader
    out_.far_ahead = out_.far_ahead || snapshot.index > applied_;
    out_.last_index = snapshot.index;
  }
  if (applied_ > out_.last_index) {
    return {Code::kCorruption, "etcd's log ends at entry " + std::to_string(out_.last_index) +
                                   ", and its database is at entry " + std::to_string(applied_) +
                                   ": they do not belong together"};
  }
  if (snapshot.index != 0) {
    if (Status s = read_snap_file(snap_directory, &snapshot); !s.ok()) return s;
  }
  out_.freshly_restored = out_.term == 1 && entries_ == changes_.size() && entries_ == out_.last_index &&
                          entries_ == snapshot.index && entries_ == snapshot.ids.size();
  for (auto& entry : unapplied_) out_.unapplied.push_back(std::move(entry.second));
  return find_members(snapshot, database);
}

// Decides for requests, in log order, whether applying them to the database's state would change it. As long
// as none does, that state is also the one that each of them met.
class Evaluation {
 public:
  Evaluation(const StateRecords& records, const ReadKeys& read) : records_(records), read_(read) {}

  // `request`: etcd's InternalRaftRequest, which has one field for each kind.
  bool changes(std::string_view request) {
    if (!Fields(request).bytes[2].empty()) return false;  // v2: member attributes, or see has_v2_keys
    wire::FieldReader reader(request);
    while (reader.next()) {
      if (reader.is_bytes() && changes(reader.number(), reader.bytes())) return true;
    }
    return !reader.ok();
  }

  // Whether the last grant or revocation of some lease is not reflected in the database.
  bool leases_differ() const {
    return std::any_of(leases_.begin(), leases_.end(),
                       [&](const auto& lease) { return has_lease(lease.first) != lease.second; });
  }

 private:
  bool changes(uint32_t kind, std::string_view message) {
    switch (kind) {
      case 4:
        return decoded_changes<api::PutRequest>(message);
      case 5:
        return decoded_changes<api::DeleteRangeRequest>(message);
      case 6:
        return decoded_changes<api::TxnRequest>(message);
      case 8: {  // grant {1 TTL, 2 id}
        const Fields grant(message);
        constexpr int64_t kMaxTtlSeconds = 9'000'000'000;
        if (static_cast<int64_t>(grant.number[1]) <= kMaxTtlSeconds) leases_[grant.number[2]] = true;
        return false;
      }
      case 9:  // revoke {1 id}
        leases_[Fields(message).number[1]] = false;
        return false;
      case 1000:  // enable authentication
        return !records_.contains(std::string(auth::kEnabledRecord));
      default: {
        // A range, compaction, alarm, lease checkpoint, the header, a login, reads of users and roles, and
        // cluster attributes: none holds a client's data.
        constexpr uint32_t kHarmless[] = {3,    7,    10,   11,   100,  1012, 1013,
                                          1102, 1106, 1107, 1202, 1300, 1301, 1302};
        return std::find(std::begin(kHarmless), std::end(kHarmless), kind) == std::end(kHarmless);
      }
    }
  }

  template <typename Request>
  bool decoded_changes(std::string_view message) const {
    wire::Arena arena;
    Request request;
    return wire::decode(&request, message, arena) != wire::DecodeError::kNone || changes(request);
  }

  bool has_lease(uint64_t id) const { return records_.contains(lease_record_name(static_cast<int64_t>(id))); }

  bool changes(const api::PutRequest& put) const {
    const auto lease = static_cast<uint64_t>(put.lease);
    const auto known = leases_.find(lease);
    return lease == 0 || (known != leases_.end() ? known->second : has_lease(lease));
  }

  bool changes(const api::DeleteRangeRequest& remove) const {
    bool found = false;
    read_(api::Interval::of(remove.key, remove.range_end),
          [&](const mvcc::KeyValueView&) { return !(found = true); });
    return found;
  }

  // The decoder bounds the depth.
  bool changes(const api::TxnRequest& txn) const {
    bool succeeds = true;
    for (const api::Compare& compare : txn.compare) succeeds = succeeds && holds(compare);
    for (const api::RequestOp& op : succeeds ? txn.success : txn.failure) {
      using Case = api::RequestOp::RequestCase;
      if ((op.request_case == Case::kRequestPut && changes(*op.request_put)) ||
          (op.request_case == Case::kRequestDeleteRange && changes(*op.request_delete_range)) ||
          (op.request_case == Case::kRequestTxn && changes(*op.request_txn)))
        return true;
    }
    return false;
  }

  bool holds(const api::Compare& compare) const {
    std::optional<bool> all;
    read_(api::Interval::of(compare.key, compare.range_end), [&](const mvcc::KeyValueView& kv) {
      all = holds(compare, kv);
      return *all;
    });
    return all ? *all : compare.target != api::Compare::CompareTarget::kValue && holds(compare, {});
  }

  static bool holds(const api::Compare& compare, const mvcc::KeyValueView& kv) {
    using Target = api::Compare::CompareTarget;
    using Result = api::Compare::CompareResult;
    // The operands are a oneof, so one that does not belong to the target counts as zero.
    const auto order = compare.target == Target::kValue    ? kv.value.compare(compare.value) <=> 0
                       : compare.target == Target::kCreate ? kv.create <=> compare.create_revision
                       : compare.target == Target::kMod    ? kv.mod <=> compare.mod_revision
                       : compare.target == Target::kLease  ? kv.lease <=> compare.lease
                                                           : kv.version <=> compare.version;
    return compare.result == Result::kEqual      ? std::is_eq(order)
           : compare.result == Result::kNotEqual ? std::is_neq(order)
           : compare.result == Result::kGreater  ? std::is_gt(order)
                                                 : compare.result != Result::kLess || std::is_lt(order);
  }

  const StateRecords& records_;
  const ReadKeys& read_;
  std::map<uint64_t, bool> leases_;  // whether each should exist
};

}  // namespace

std::vector<std::string> etcd_log_segments(FileSystem& files, const std::string& directory) {
  struct Sink final : plugin::NameSink {
    void name(plugin::ByteView bytes) noexcept override {
      const std::string_view text = as_text(bytes);
      if (text.size() == 37 && text[16] == '-' && text.ends_with(".wal")) names.emplace_back(text);
    }
    std::vector<std::string> names;
  } sink;
  (void)files.list(directory.c_str(), &sink);
  std::sort(sink.names.begin(), sink.names.end());
  for (std::string& name : sink.names) name.insert(0, directory + "/");
  return sink.names;
}

Status lock_etcd_log(FileSystem& files, const std::string& directory, plugin::Ref<File>* lock) {
  const std::vector<std::string> segments = etcd_log_segments(files, directory);
  if (segments.empty() || files.lock(segments.back().c_str(), lock->out()).code() != Code::kBusy) return {};
  return {Code::kBusy, "etcd is running on it (" + segments.back() + " is locked); stop etcd first"};
}

Status read_etcd_log(FileSystem& files, const std::string& wal_directory, const std::string& snap_directory,
                     const BoltReader& database, uint64_t applied, EtcdLog* out) {
  const std::vector<std::string> segments = etcd_log_segments(files, wal_directory);
  if (segments.empty())
    return {Code::kNotFound,
            "etcd's log is not in " + wal_directory + " (name its directory with --wal-dir)"};
  LogReader reader(files, applied, out);
  for (const std::string& path : segments) {
    if (Status s = reader.read_segment(path, &path == &segments.back()); !s.ok()) return s;
  }
  return reader.finish(snap_directory, database);
}

bool is_ahead(const EtcdLog& log, const StateRecords& records, const ReadKeys& read) {
  Evaluation evaluation(records, read);
  return log.far_ahead ||
         std::any_of(log.unapplied.begin(), log.unapplied.end(),
                     [&](const std::string& request) { return evaluation.changes(request); }) ||
         evaluation.leases_differ();
}

}  // namespace quorate::backup
