// A client for Quorate and etcd: keys, transactions, watches and leases. Keys and values are byte strings.
// Every call blocks. Sessions, locks and elections are in concurrency.h.
#pragma once

#include <chrono>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "quorate/client/options.h"
#include "quorate/client/status.h"

namespace quorate::client {

class Connection;
class WatchStream;

using Revision = int64_t;
using LeaseId = int64_t;

// One key, or the keys from `key` up to but not including `end`.
struct KeyRange {
  KeyRange(std::string single) : key(std::move(single)) {}
  KeyRange(const char* single) : key(single) {}
  KeyRange(std::string first, std::string limit) : key(std::move(first)), end(std::move(limit)) {}
  // All keys that start with `prefix`. An empty prefix selects every key.
  static KeyRange prefix(std::string prefix);
  // All keys from `first` on.
  static KeyRange from(std::string first);

  std::string key;
  std::string end;
};

struct KeyValue {
  std::string key{};
  std::string value{};
  Revision create_revision = 0;
  Revision mod_revision = 0;
  int64_t version = 0;  // puts since the key was created
  LeaseId lease = 0;
};

enum class SortBy { kKey, kVersion, kCreateRevision, kModRevision, kValue };

struct GetOptions {
  int64_t limit = 0;      // zero: all keys
  Revision revision = 0;  // zero: the newest
  SortBy sort_by = SortBy::kKey;
  bool descending = false;
  bool serializable = false;  // read one member's state, which may be stale, without a quorum
  bool keys_only = false;
  bool count_only = false;
  // Inclusive filters. Zero: none.
  Revision min_mod_revision = 0;
  Revision max_mod_revision = 0;
  Revision min_create_revision = 0;
  Revision max_create_revision = 0;
};

struct PutOptions {
  LeaseId lease = 0;      // the key is deleted when this lease ends
  bool previous = false;  // return the replaced key and value
  bool keep_value = false;
  bool keep_lease = false;
};

struct DeleteOptions {
  bool previous = false;  // return the deleted keys and values
};

// The result of a get, put or delete.
struct Response {
  Revision revision = 0;        // of the store, after the operation
  std::vector<KeyValue> kvs{};  // get: the keys found; put and delete: the previous ones, if requested
  int64_t count = 0;            // get: keys in the range, ignoring limit and filters; delete: keys deleted
  bool more = false;            // get: the limit left keys out
};

enum class Is { kEqual, kGreater, kLess, kNotEqual };

// A condition of a transaction. It must hold for every key of the range. For a missing key, all numbers are
// zero and every comparison of the value is false.
struct Compare {
  enum class Target { kVersion, kCreateRevision, kModRevision, kValue, kLease };

  static Compare value(KeyRange keys, Is is, std::string value);
  static Compare version(KeyRange keys, Is is, int64_t version);
  static Compare create_revision(KeyRange keys, Is is, Revision revision);
  static Compare mod_revision(KeyRange keys, Is is, Revision revision);
  static Compare lease(KeyRange keys, Is is, LeaseId lease);
  static Compare missing(KeyRange keys) { return version(std::move(keys), Is::kEqual, 0); }

  KeyRange keys;
  Target target = Target::kVersion;
  Is is = Is::kEqual;
  int64_t number = 0;
  std::string bytes{};
};

// An operation of a transaction.
struct Op {
  enum class Type { kGet, kPut, kDelete };

  static Op get(KeyRange keys, const GetOptions& options = {});
  static Op put(std::string key, std::string value, const PutOptions& options = {});
  static Op del(KeyRange keys, const DeleteOptions& options = {});

  Type type = Type::kGet;
  KeyRange keys;
  std::string value{};
  GetOptions get_options{};
  PutOptions put_options{};
  DeleteOptions delete_options{};
};

// Atomically runs `then` if all of `when` hold, else `otherwise`.
struct Txn {
  std::vector<Compare> when{};
  std::vector<Op> then{};
  std::vector<Op> otherwise{};
};

struct TxnResponse {
  Revision revision = 0;
  bool succeeded = false;             // `then` was run
  std::vector<Response> responses{};  // one for each operation that was run
};

struct WatchOptions {
  Revision start_revision = 0;  // the first revision to report; zero: changes from now on
  bool previous = false;        // fill Event::previous
  bool puts = true;
  bool deletes = true;
  bool progress = false;  // also return the server's periodic batches without events
};

struct Event {
  enum class Type { kPut, kDelete };

  Type type = Type::kPut;
  KeyValue kv{};  // of a delete: only key and mod_revision
  std::optional<KeyValue> previous{};
};

// Events in order. The events of one revision are never split between batches.
struct WatchBatch {
  Revision revision = 0;  // every change up to this revision has been reported
  std::vector<Event> events{};
};

// A watch that resumes on another member, without a gap or a duplicate. Destruction cancels it.
class Watch {
 public:
  Watch(Watch&&) noexcept;
  Watch& operator=(Watch&&) noexcept;
  ~Watch();

  // [serial] Waits for the next batch, and reconnects for as long as it takes. An error is final. kOutOfRange
  // means that events were compacted before they were reported: get the keys again and start a new watch.
  Result<WatchBatch> next();
  // After kOutOfRange, the oldest revision that the server still has.
  Revision compact_revision() const { return compact_revision_; }
  // [thread-safe] Makes next() return kCanceled.
  void cancel();

 private:
  friend class Client;
  Watch(std::unique_ptr<WatchStream> stream, bool progress);

  std::unique_ptr<WatchStream> stream_;
  bool progress_;
  Revision compact_revision_ = 0;
};

struct Lease {
  LeaseId id = 0;
  std::chrono::seconds ttl{};  // what remains
  std::chrono::seconds granted_ttl{};
  std::vector<std::string> keys{};  // filled by lease_info()
};

// [thread-safe] Copies share their connections. Until its timeout, a read is retried after any failure of a
// member, and a write only if it certainly was not applied; otherwise see Status::outcome_unknown.
class Client {
 public:
  // Checks the options, and waits up to Options::dial_timeout until one endpoint is connected.
  static Result<Client> connect(Options options);
  explicit Client(std::shared_ptr<Connection> connection) : connection_(std::move(connection)) {}

  // A missing key is no error: Response::kvs is empty.
  Result<Response> get(const KeyRange& keys, const GetOptions& options = {},
                       const CallOptions& call = {}) const;
  Result<Response> put(const std::string& key, const std::string& value, const PutOptions& options = {},
                       const CallOptions& call = {}) const;
  Result<Response> del(const KeyRange& keys, const DeleteOptions& options = {},
                       const CallOptions& call = {}) const;
  Result<TxnResponse> txn(const Txn& txn, const CallOptions& call = {}) const;
  // Discards the history before `revision`.
  Status compact(Revision revision, const CallOptions& call = {}) const;

  // Returns when the watch is in place. `call` applies to its whole life.
  Result<Watch> watch(const KeyRange& keys, const WatchOptions& options = {},
                      const CallOptions& call = {}) const;

  // The server may raise the TTL to its minimum. A Session renews its lease in the background.
  Result<Lease> grant(std::chrono::seconds ttl, const CallOptions& call = {}) const;
  // These three return kNotFound for a lease that has ended.
  Result<Lease> renew(LeaseId lease, const CallOptions& call = {}) const;
  Result<Lease> lease_info(LeaseId lease, const CallOptions& call = {}) const;
  Status revoke(LeaseId lease, const CallOptions& call = {}) const;

  // For all other RPCs: see connection.h.
  const std::shared_ptr<Connection>& connection() const { return connection_; }

 private:
  std::shared_ptr<Connection> connection_;
};

}  // namespace quorate::client
