// etcd's buckets, and how the store's state records map to them in both directions. docs/formats.md lists
// them. Everything here is [thread-safe].
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "backup/bolt.h"

namespace quorate::backup {

inline constexpr std::string_view kKeyBucket = "key";
inline constexpr std::string_view kMembersBucket = "members";
// State records that etcd has no bucket for. etcd ignores it.
inline constexpr std::string_view kOwnBucket = "quorate";
// Followed by the member's ID in hexadecimal, a slash and the alarm's type.
inline constexpr std::string_view kAlarmRecord = "alarm/";

struct Member {
  uint64_t id = 0;
  std::string name;
  std::vector<std::string> peer_urls, client_urls;
  bool is_learner = false;
  bool operator==(const Member&) const = default;
};

// etcd's JSON form of a member, in its database and its log. False: malformed.
bool parse_member(std::string_view json, Member* out);
std::string json_of(const Member& member);
// Without those that are malformed or cannot be read.
std::vector<Member> read_members(const BoltReader& database);

// What a database holds beside its keys and state records.
struct Summary {
  int64_t revision = 1;
  int64_t compacted = -1;  // never
  uint64_t applied = 0;    // the index of the last log entry that it is known to contain
  std::string storage_version;
};
plugin::Status read_summary(const BoltReader& database, Summary* out);

// The database's leases, alarms, users, roles and own records, as state records of the store by name.
// Members are left out: they belong to the cluster that was saved.
using StateRecords = std::map<std::string, std::string>;
plugin::Status read_state_records(const BoltReader& database, StateRecords* out);
std::string lease_record_name(int64_t id);

// Writes every bucket but `key`. Own records go straight to the writer. The rest is kept until finish(),
// because it sorts differently in etcd. [serial]
class StateWriter {
 public:
  explicit StateWriter(BoltWriter* out) : out_(*out) {}
  // A state record, in the store's order. Errors: corruption.
  plugin::Status add(std::string_view name, std::string_view value);
  void finish(const Summary& summary, const std::vector<Member>& members);

 private:
  BoltWriter& out_;
  uint64_t own_records_ = 0;
  std::vector<std::pair<uint64_t, uint64_t>> leases_;  // id, TTL
  std::map<std::string_view, std::map<std::string, std::string>> buckets_;
};

}  // namespace quorate::backup
