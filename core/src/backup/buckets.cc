#include "backup/buckets.h"

#include <algorithm>
#include <boost/endian/conversion.hpp>
#include <charconv>

#include "api/ids.h"
#include "auth/auth_store.h"
#include "base/numbers.h"
#include "lease/checkpoint.h"
#include "mvcc/records.h"
#include "quorate/plugin/json_string.h"
#include "wire/codec.h"
#include "wire/json_lexer.h"
#include "wire/reader.h"
#include "wire/writer.h"

namespace quorate::backup {
namespace {

using plugin::Code;
using plugin::Status;

constexpr std::string_view kMetaBucket = "meta", kLeaseBucket = "lease", kAlarmBucket = "alarm",
                           kRemovedBucket = "members_removed", kClusterBucket = "cluster",
                           kAuthBucket = "auth", kUsersBucket = "authUsers", kRolesBucket = "authRoles";
constexpr char kScheduledCompaction[] = "scheduledCompactRev", kFinishedCompaction[] = "finishedCompactRev",
               kConsistentIndex[] = "consistent_index", kStorageVersion[] = "storageVersion",
               kAuthEnabled[] = "authEnabled", kAuthRevision[] = "authRevision";

// The store's state records (docs/formats.md).
constexpr std::string_view kLeaseRecord = "lease/", kMemberRecord = "member/", kRemovedRecord = "removed/",
                           kClusterVersionRecord = "cluster_version", kStandbyRecord = "standby";
using auth::kRoleRecord;
using auth::kUserRecord;

constexpr uint64_t kMaxTtlSeconds = 9'000'000'000;
constexpr size_t kMaxRecordName = 512u << 10;  // must fit into a chunk of the snapshot stream
constexpr size_t kRevisionBytes = mvcc::kRevisionKeySize;

std::string big_endian(uint64_t value) {
  value = boost::endian::native_to_big(value);
  return {reinterpret_cast<const char*>(&value), sizeof value};
}

// Of the first 8 bytes.
uint64_t from_big_endian(std::string_view bytes) {
  uint64_t value = 0;
  for (char byte : bytes.substr(0, 8)) value = value << 8 | static_cast<uint8_t>(byte);
  return value;
}

// A lease and an alarm are both messages of two numbers, fields 1 and 2.
std::string encode_pair(uint64_t first, uint64_t second) {
  wire::Writer out;
  out.varint_field(1, first);
  out.varint_field(2, second);
  return std::string(out.view());
}

bool decode_pair(std::string_view bytes, uint64_t* first, uint64_t* second) {
  wire::FieldReader fields(bytes);
  while (fields.next()) {
    if (fields.is_varint() && fields.number() <= 2)
      *(fields.number() == 1 ? first : second) = fields.varint();
  }
  return fields.ok();
}

// Whether it is a message whose field 1 is `name`, as users and roles are.
bool is_named(std::string_view message, std::string_view name) {
  wire::FieldReader fields(message);
  bool named = false;
  while (fields.next()) {
    if (fields.number() == 1) named = fields.is_bytes() && fields.bytes() == name;
  }
  return named && fields.ok();
}

// etcd 3.4 accepts such a name, which no response of the API may carry.
bool has_role_that_is_not_text(std::string_view user) {
  wire::Arena arena;
  api::User record;
  return wire::decode(&record, user, arena) == wire::DecodeError::kInvalidUtf8;
}

Status malformed(std::string_view bucket) {
  return {Code::kCorruption,
          "the database is damaged: bucket '" + std::string(bucket) + "' has a malformed entry"};
}

// Lease checkpoints are left out of a backup, because their leases may be renewed after it was taken.
bool is_own_record(std::string_view name) {
  for (std::string_view prefix : {kLeaseRecord, lease::kCheckpointRecords, kAlarmRecord, kMemberRecord,
                                  kRemovedRecord, kUserRecord, kRoleRecord})
    if (name.starts_with(prefix)) return false;
  return name != kClusterVersionRecord && !name.starts_with(kStandbyRecord) && name != auth::kEnabledRecord &&
         name != auth::kRevisionRecord;
}

std::string json_string(std::string_view text) {
  std::string out;
  plugin::append_json_string(text, &out, /*short_escapes=*/"");
  return out;
}

std::string json_list(const std::vector<std::string>& texts) {
  std::string out;
  for (const std::string& text : texts) out.append(out.empty() ? "" : ",").append(json_string(text));
  return "[" + out + "]";
}

bool parse_list(wire::JsonLexer& json, std::vector<std::string>* out) {
  if (json.peek() == 'n') return json.literal("null");
  if (!json.expect('[')) return false;
  if (json.take(']')) return true;
  do {
    std::string_view text;
    if (json.peek() != '"' || !json.string(&text)) return false;
    out->emplace_back(text);
  } while (json.take(','));
  return json.expect(']');
}

bool parse_member_field(wire::JsonLexer& json, std::string_view name, Member* out) {
  constexpr int kMaxDepth = 16;
  std::string_view text;
  const char first = json.peek();
  if (name == "id") return json.number(&text) && parse_number(text, &out->id);
  if (name == "peerURLs") return parse_list(json, &out->peer_urls);
  if (name == "clientURLs") return parse_list(json, &out->client_urls);
  if (name == "isLearner") out->is_learner = first == 't';
  if (name != "name") return json.skip(kMaxDepth);
  if (first != '"' || !json.string(&text)) return false;
  out->name = text;
  return true;
}

// Makes the state record of an entry of one of the small buckets; no name: it has none. False: malformed.
bool to_state_record(std::string_view bucket, std::string_view key, std::string_view value, std::string* name,
                     std::string* record) {
  uint64_t id = 0, number = 0;
  if (bucket == kLeaseBucket) {
    if (!decode_pair(value, &id, &number) || id == 0 || key != big_endian(id) || number > kMaxTtlSeconds)
      return false;
    *name = lease_record_name(static_cast<int64_t>(id));
    *record = std::to_string(number);
  } else if (bucket == kAlarmBucket) {
    if (!decode_pair(key, &id, &number)) return false;
    if (number == 1 || number == 2)
      *name = std::string(kAlarmRecord) + api::to_hex(id) + "/" + std::to_string(number);
    *record = "1";
  } else if (bucket == kUsersBucket || bucket == kRolesBucket) {
    *name = std::string(bucket == kUsersBucket ? kUserRecord : kRoleRecord).append(key);
    *record = value;
    return is_named(value, key) && auth::AuthStore().restore(*name, value);
  } else if (bucket == kAuthBucket && key == kAuthEnabled) {
    if (value == "\1") *name = auth::kEnabledRecord;
    *record = "1";
    return value.size() == 1;
  } else if (bucket == kAuthBucket && key == kAuthRevision) {
    if (from_big_endian(value) > 1) *name = auth::kRevisionRecord;  // a new store is at 1 without a record
    *record = std::to_string(from_big_endian(value));
    return value.size() == 8;
  } else if (bucket == kOwnBucket) {
    wire::FieldReader fields(value);
    while (fields.next()) {
      if (fields.is_bytes() && fields.number() <= 2) *(fields.number() == 1 ? name : record) = fields.bytes();
    }
    return fields.ok() && !name->empty() && !record->empty() && is_own_record(*name);
  }
  return true;
}

}  // namespace

std::string json_of(const Member& member) {
  return "{\"id\":" + std::to_string(member.id) + ",\"peerURLs\":" + json_list(member.peer_urls) +
         (member.is_learner ? ",\"isLearner\":true" : "") + ",\"name\":" + json_string(member.name) +
         ",\"clientURLs\":" + json_list(member.client_urls) + "}";
}

std::vector<Member> read_members(const BoltReader& database) {
  std::vector<Member> members;
  (void)database.for_each(kMembersBucket, [&](std::string_view, std::string_view json) {
    if (Member member; parse_member(json, &member) && !member.peer_urls.empty())
      members.push_back(std::move(member));
    return Status();
  });
  return members;
}

bool parse_member(std::string_view text, Member* out) {
  constexpr size_t kMaxBytes = 64u << 10;
  wire::Arena arena;
  wire::JsonLexer json(text, arena);
  if (text.size() > kMaxBytes || !json.expect('{')) return false;
  do {
    std::string_view name;
    if (json.peek() != '"' || !json.string(&name) || !json.expect(':') ||
        !parse_member_field(json, name, out))
      return false;
  } while (json.take(','));
  return json.expect('}') && out->id != 0;
}

std::string lease_record_name(int64_t id) {
  return std::string(kLeaseRecord) + api::to_hex(static_cast<uint64_t>(id));
}

Status read_summary(const BoltReader& database, Summary* out) {
  if (!database.has(kKeyBucket) || !database.has(kMetaBucket))
    return {Code::kIncompatible,
            "it is a bbolt file, but not etcd's: the buckets 'key' and 'meta' are missing"};
  const auto revision_of = [](std::string_view bytes, int64_t* revision) {
    const uint64_t main = from_big_endian(bytes);
    if (bytes.size() < kRevisionBytes || main > mvcc::State::kMaxRevision) return false;
    *revision = std::max(*revision, static_cast<int64_t>(main));
    return true;
  };
  Status status = database.for_each(kMetaBucket, [&](std::string_view key, std::string_view value) {
    if (key == kStorageVersion) out->storage_version = value.substr(0, 32);
    if (key == kConsistentIndex) out->applied = from_big_endian(value);
    // A compaction that was scheduled counts: etcd finishes it at its next start.
    const bool compaction = key == kScheduledCompaction || key == kFinishedCompaction;
    return !compaction || revision_of(value, &out->compacted) ? Status() : malformed(kMetaBucket);
  });
  if (!status.ok()) return status;
  out->revision = std::max<int64_t>(out->compacted, 1);
  return database.last(kKeyBucket, [&](std::string_view key, std::string_view) {
    return revision_of(key, &out->revision) ? Status() : malformed(kKeyBucket);
  });
}

Status read_state_records(const BoltReader& database, StateRecords* out) {
  for (std::string_view bucket :
       {kLeaseBucket, kAlarmBucket, kAuthBucket, kUsersBucket, kRolesBucket, kOwnBucket}) {
    Status status = database.for_each(bucket, [&](std::string_view key, std::string_view value) {
      std::string name, record;
      if (bucket == kUsersBucket && has_role_that_is_not_text(value)) {
        return Status(Code::kIncompatible,
                      "user '" + std::string(key.substr(0, auth::kMaxNameBytes)) +
                          "' has a role whose name is not UTF-8; replace that role in etcd, and save again");
      }
      if (!to_state_record(bucket, key, value, &name, &record) || name.size() > kMaxRecordName)
        return malformed(bucket);
      if (!name.empty()) (*out)[std::move(name)] = std::move(record);
      return Status();
    });
    if (!status.ok()) return status;
  }
  return {};
}

Status StateWriter::add(std::string_view name, std::string_view value) {
  const std::string_view rest = name.substr(name.find('/') + 1);
  uint64_t id = 0, number = 0;
  bool ok = true;
  if (is_own_record(name)) {
    // The name goes into the value, because bbolt limits a key to 32 KiB.
    wire::Writer entry;
    entry.bytes_field(1, name);
    entry.bytes_field(2, value);
    out_.put(big_endian(++own_records_), entry.view());
  } else if (name.starts_with(kLeaseRecord)) {
    ok = parse_number(rest, &id, 16) && parse_number(value, &number);
    leases_.emplace_back(id, number);
  } else if (name.starts_with(kAlarmRecord)) {
    const size_t slash = rest.find('/');
    int64_t type = 0;  // clients may raise any
    ok = slash != rest.npos && parse_number(rest.substr(0, slash), &id, 16) &&
         std::from_chars(rest.data() + slash + 1, rest.data() + rest.size(), type).ec == std::errc();
    if (type != 0) buckets_[kAlarmBucket][encode_pair(id, static_cast<uint64_t>(type))] = "";
  } else if (name.starts_with(kRemovedRecord)) {
    ok = parse_number(rest, &id, 16);
    buckets_[kRemovedBucket][api::to_hex(id)] = "removed";
  } else if (name.starts_with(kUserRecord)) {
    buckets_[kUsersBucket][std::string(name.substr(kUserRecord.size()))] = value;
  } else if (name.starts_with(kRoleRecord)) {
    buckets_[kRolesBucket][std::string(name.substr(kRoleRecord.size()))] = value;
  } else if (name == auth::kEnabledRecord) {
    buckets_[kAuthBucket][kAuthEnabled] = std::string(1, value == "1" ? '\1' : '\0');
  } else if (name == auth::kRevisionRecord) {
    ok = parse_number(value, &number);
    buckets_[kAuthBucket][kAuthRevision] = big_endian(number);
  }
  return ok ? Status()
            : Status(Code::kCorruption, "the state record '" + std::string(name) + "' is malformed");
}

// The result has the form of etcd 3.4's databases, which every later etcd upgrades. A storage version or a
// cluster version would make the older ones refuse it.
void StateWriter::finish(const Summary& summary, const std::vector<Member>& members) {
  out_.end_bucket(kOwnBucket);
  std::sort(leases_.begin(), leases_.end());
  for (const auto& [id, ttl] : leases_) out_.put(big_endian(id), encode_pair(id, ttl));
  out_.end_bucket(kLeaseBucket);
  leases_ = {};

  for (const Member& member : members) buckets_[kMembersBucket][api::to_hex(member.id)] = json_of(member);
  buckets_[kAuthBucket].try_emplace(kAuthRevision, big_endian(1));
  auto& meta = buckets_[kMetaBucket];
  meta[kConsistentIndex] = big_endian(summary.applied);
  if (summary.compacted >= 0) {
    const std::string revision = big_endian(static_cast<uint64_t>(summary.compacted)) + "_" + big_endian(0);
    meta[kScheduledCompaction] = meta[kFinishedCompaction] = revision;
  }
  for (std::string_view bucket : {kAlarmBucket, kAuthBucket, kRolesBucket, kUsersBucket, kClusterBucket,
                                  kMembersBucket, kRemovedBucket, kMetaBucket}) {
    for (const auto& [key, value] : buckets_[bucket]) out_.put(key, value);
    out_.end_bucket(bucket);
  }
  buckets_.clear();
}

}  // namespace quorate::backup
