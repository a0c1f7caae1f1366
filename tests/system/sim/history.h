// What clients did and were told, for the checks after a run. Plain values: nothing of the server's own
// types.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

namespace quorate::sim {

constexpr uint64_t kMillisecond = 1'000'000;
constexpr uint64_t kSecond = 1'000'000'000;

// ---- Requests and answers

struct KeyValue {
  std::string key;
  std::string value;
  int64_t create = 0, mod = 0, version = 0, lease = 0;
  bool operator==(const KeyValue&) const = default;
};

struct Event {
  bool deleted = false;
  KeyValue kv;  // of a delete: key and mod only
  std::optional<KeyValue> previous;
  bool operator==(const Event&) const = default;
};

struct Op {
  enum Kind : uint32_t { kPut, kDelete, kRange } kind = kRange;
  std::string key, end;  // end as in the API: empty, one key; "\0", to the last
  std::string value;
  int64_t lease = 0;
  bool previous = false;  // wants prev_kv
  bool count_only = false;
  int64_t limit = 0;
};

struct Comparison {
  enum Target : uint32_t { kVersion, kCreate, kMod, kValue, kLease } target = kVersion;
  enum Result : uint32_t { kEqual, kGreater, kLess, kNotEqual } result = kEqual;
  std::string key;
  int64_t number = 0;
  std::string value;
};

// Every KV call is one of these; a Put, DeleteRange or Range has one operation and no comparison.
struct Request {
  enum Call : uint32_t { kPut, kDeleteRange, kRange, kTxn } call = kTxn;
  std::vector<Comparison> comparisons;
  std::vector<Op> success, failure;
  bool serializable = false;
  int64_t revision = 0;  // of a Range: 0, the newest
};

struct OpAnswer {
  std::vector<KeyValue> kvs;  // of a range; or the previous ones
  int64_t count = 0;          // of a range; or deleted
  bool more = false;
  bool operator==(const OpAnswer&) const = default;
};

struct Answer {
  bool succeeded = true;
  std::vector<OpAnswer> ops;
  bool operator==(const Answer&) const = default;
};

// ---- Records

enum class Outcome : uint32_t {
  kPending,  // no answer until the end of the run: unknown
  kOk,
  kRefused,  // certainly without effect
  kUnknown,
};

// `began` and `ended` are places in the order of all that clients saw; times are true nanoseconds.
struct Span {
  uint64_t began = 0, ended = 0;
  uint64_t began_ns = 0, ended_ns = 0;
};

struct KvRecord {
  Request request;
  size_t member = 0;
  uint64_t process = 0;  // the number of the member's start at both ends of the call; 0: they differ
  Span span;
  Outcome outcome = Outcome::kPending;
  Answer answer;
  int64_t revision = 0;  // the header's
  std::string error;
};

struct LeaseRecord {
  int64_t id = 0;
  int64_t ttl = 0;  // granted, seconds
  bool maybe_granted = false;
  bool granted = false;
  // The latest moment from which the server may have counted the TTL, as far as clients know for certain:
  // when the last successful grant or keep-alive was sent.
  uint64_t renewed_ns = 0;
  // When the last attempt to renew or grant it ended, or will at the latest: after that it must expire.
  uint64_t last_try_ns = 0;
  bool maybe_revoked = false;  // by a client
  int64_t alive_at = 0;        // the highest header revision of a keep-alive that succeeded
};

// What a watch delivered, in order. One record for each stream; a watch that resumes has several.
struct WatchRecord {
  std::string key, end;
  bool previous = false;
  int64_t start = 0;       // the first revision that it must deliver; 0: the server chose, `created_at` + 1
  int64_t created_at = 0;  // the header's revision of the answer that created it
  bool created = false;
  size_t member = 0;
  uint64_t began = 0;    // in the order
  uint64_t process = 0;  // as in KvRecord, until it was created
  struct Batch {
    uint64_t order = 0;
    uint64_t at_ns = 0;
    int64_t revision = 0;  // the header's
    std::vector<Event> events;
  };
  std::vector<Batch> batches;
  int64_t compacted = 0;  // cancelled with this compact revision
  int64_t next() const;   // where its successor goes on
};

struct History {
  std::vector<KvRecord> kv;
  std::map<int64_t, LeaseRecord> leases;
  std::vector<WatchRecord> watches;
  // All changes by revision, from watches of everything; when clients first saw each.
  struct Revision {
    std::vector<Event> events;
    uint64_t seen = 0;  // in the order
    uint64_t seen_ns = 0;
    size_t seen_by = 0;  // the member that said so
  };
  std::map<int64_t, Revision> revisions;
  std::vector<int64_t> compactions;  // every revision that was ever asked for
  uint64_t order = 0;
  uint64_t operations = 0;  // of every kind
};

inline bool in_range(const std::string& key, const std::string& begin, const std::string& end) {
  if (end.empty()) return key == begin;
  return key >= begin && (end == std::string(1, '\0') || key < end);
}

std::string to_string(const Request& request);
std::string to_string(const Event& event);
// For what names keys: a zero byte, which is one, would end the text for whoever prints it.
std::string printable(std::string_view text);

}  // namespace quorate::sim
