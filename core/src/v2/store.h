// The key space of the v2 API: a tree of directories and files, with one index that counts its changes. It is
// part of the replicated state and lives in memory. Every change is a pure function of the log, and is
// written as state records (docs/formats.md). Rules and errors are those of etcd 3.4.
//
// [loop]
#pragma once

#include <array>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <string_view>
#include <utility>

#include "v2/request.h"
#include "v2/response.h"
#include "v2/watchers.h"

namespace quorate::v2 {

inline constexpr std::string_view kRecordPrefix = "v2/";
inline constexpr std::string_view kNodeRecord = "v2/node";  // + path

struct Node {
  std::string value;
  uint64_t created = 0, modified = 0;  // indexes
  uint64_t expires_ns = 0;             // wall clock; 0: never
  bool is_directory = false;
  std::map<std::string, std::unique_ptr<Node>, std::less<>> children;
};

// Since the member started.
struct Counters {
  struct Results {
    uint64_t succeeded = 0, failed = 0;
  };
  // kAppend is counted as kCreate.
  Results& of(Action action) {
    return by_action[static_cast<size_t>(action == Action::kAppend ? Action::kCreate : action)];
  }
  std::array<Results, kActionCount> by_action;
  uint64_t expired = 0, watch_requests = 0;
};

class Store {
 public:
  // Writes a state record; an empty value deletes it.
  using WriteRecord = std::function<void(std::string_view key, std::string_view value)>;

  // The index of a store that was never written. A new etcd member has used as many for itself, and some
  // clients take 0 for "none".
  static constexpr uint64_t kInitialIndex = 3;
  // The most nodes that one call of expire() removes, without their descendants. Part of the log's format.
  static constexpr size_t kMaxExpired = 1000;
  // A larger listing is refused.
  static constexpr size_t kMaxListingBytes = 128u << 20;
  // What a node counts against the quota beside its path and value: about its memory.
  static constexpr uint64_t kNodeBytes = 256;

  Store() { root_.is_directory = true; }

  uint64_t index() const { return index_; }
  bool was_written() const { return index_ != kInitialIndex; }
  uint64_t nodes() const { return nodes_; }
  uint64_t bytes() const { return bytes_; }  // against the quota
  bool is_directory(std::string_view path);
  bool may_be_lock(std::string_view path) const;  // it is absent, or a key with a TTL
  bool has_expired(uint64_t now_ns) const { return !expiring_.empty() && expiring_.begin()->first <= now_ns; }
  Watchers& watchers() { return watchers_; }
  Counters& counters() { return counters_; }

  // `now_ns` is the wall clock, for the TTLs shown.
  Response get(const Request& request, uint64_t now_ns);
  // After an error nothing has changed. REQUIRES: is_valid(request), and it is no kGet.
  Response apply(const Request& request, const WriteRecord& write);
  // Removes nodes that expire by that time, the earliest first.
  void expire(uint64_t time_ns, const WriteRecord& write);

  // Ends all watchers, too.
  void clear();
  // Loads one record whose key begins with kRecordPrefix; they come in the order of their keys. False: it is
  // malformed.
  bool restore(std::string_view key, std::string_view value);

 private:
  // Where the walk along a path has ended.
  struct Found {
    Node* node = nullptr;   // null: the path does not exist
    Node* above = nullptr;  // the last node before it, or before what is missing
    size_t above_size = 0;  // of that node's path; 0 for the root
  };
  Found find(std::string_view path);
  Response not_found(std::string_view path, const Found& found) const;
  Response error(ErrorCode code, std::string_view cause) const { return make_error(code, cause, index_); }

  Response create(const Request& request, const std::string& path, const WriteRecord& write);
  Response change(const Request& request, const WriteRecord& write);
  Response update(const Request& request, Node* node, const WriteRecord& write);
  Response remove(std::string_view action, const std::string& path, uint64_t time_ns,
                  const WriteRecord& write);
  Response commit_write(const Request& request, const std::string& path, const Node& node,
                        std::string_view previous, const WriteRecord& write);
  void commit(const WriteRecord& write);

  void account(std::string_view path, const Node& node);
  void unaccount(std::string_view path, const Node& node);
  void save(std::string_view path, const Node& node, const WriteRecord& write);
  void erase_records(std::string* key, const Node& node, const WriteRecord& write);

  Node root_;
  uint64_t index_ = kInitialIndex;
  uint64_t nodes_ = 0, bytes_ = 0;
  std::set<std::pair<uint64_t, std::string>> expiring_;  // time and path
  Watchers watchers_;
  Counters counters_;
};

}  // namespace quorate::v2
