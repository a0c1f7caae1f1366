#include "user_data/user_workloads.h"

#include <fstream>
#include <set>
#include <unordered_map>

#include "workloads/watchers.h"
#include "workloads/workloads.h"

namespace quorate::bench {
namespace {

class UserWorkload : public Workload {
 public:
  explicit UserWorkload(const UserData* data) : data_(*data) {}
  uint64_t live_bytes(uint64_t keys) const override { return keys * data_.mean_entry_bytes; }

 protected:
  const UserData& data_;
};

// Calls visit(key, request, is_put) for each operation of a transaction of the history.
template <typename Visit>
void for_each_change(std::string_view txn, Visit visit) {
  for (FieldReader operations(txn); operations.next();) {
    if (operations.field != 2) continue;  // not of the success branch
    FieldReader operation(operations.bytes);
    operation.next();
    visit(bytes_of(operation.bytes, 1), operation.bytes, operation.field == kTxnPut);
  }
}

// Sends the revisions in order and in a loop. One waits while an earlier write of one of its keys is in
// flight. As with Kubernetes, each write depends on its key's revision, and the watch asks for previous
// values.
class HistoryReplay final : public UserWorkload {
 public:
  HistoryReplay(const UserData* data, bool has_whole_passes)
      : UserWorkload(data), has_whole_passes_(has_whole_passes) {}
  // Within a pass, other keys exist than those whose sizes are known.
  uint64_t live_bytes(uint64_t keys) const override {
    return has_whole_passes_ ? UserWorkload::live_bytes(keys) : 0;
  }
  std::vector<std::string> kinds() const override { return {"revision"}; }

  void start(Session& session, Recorder& recorder) override {
    history_.open(data_.history, std::ios::binary);
    read_next();
    watchers_.shares_revisions = true;
    watchers_.open(session, session.connect(), recorder, {Watchers::request(kAllKeys, kAllKeys, true)});
    watchers_.wait_until_created(session);
  }

  // A watcher that fell far behind would be cancelled by a compaction.
  bool is_ready() const override {
    bool is_free = missing_events() < 1000;
    for_each_change(next_, [&](std::string_view key, auto, bool) { is_free &= !in_flight_.contains(key); });
    return is_free;
  }

  void next(Operation& operation) override {
    operation.set(Method::kTxn, Operation::kNotOlder);  // a delete may find nothing
    operation.request.swap(next_);
    operation.count = 0;
    sent_bytes_ += operation.request.size();
    std::string conditions;
    for_each_change(operation.request, [&](std::string_view key, std::string_view request, bool is_put) {
      in_flight_.emplace(key);
      append_condition(conditions, key);
      if (operation.count++ == 0) append_fallback(conditions, key);
      if (is_put) count_put(key.size() + bytes_of(request, 2).size());
    });
    operation.request += conditions;
    read_next();
  }

  void check(Operation& operation, std::string_view response) override {
    const uint64_t events_before = expected_events_;
    for_each_change(operation.request, [&](std::string_view key, auto, bool is_put) {
      in_flight_.erase(std::string(key));
      mod_revisions_[hash_of(key)] = is_put ? revision_of(response) : 0;
      expected_events_ += is_put;
    });
    check_txn(response, operation.count);
    for (FieldReader reader(response); reader.next();)
      if (reader.field == 3) expected_events_ += number_of(bytes_of(reader.bytes, kTxnDelete), 2);
    ++completed_;
    without_effect_ += expected_events_ == events_before;
  }

  uint64_t missing_events() const override {
    return expected_events_ - std::min(expected_events_, watchers_.events());
  }

  void finish(Session&, Result& result) override {
    watchers_.check_total(expected_events_, result);
    if (10 * without_effect_ > completed_)
      result.warnings.push_back(
          format("%lu %% of the revisions deleted keys that were already gone, so the rate is too high",
                 100 * without_effect_ / completed_));
    result.figures.push_back(
        {"history_passes", "Passes over the history", 1.0 * sent_bytes_ / data_.history_bytes});
  }

 private:
  static uint64_t hash_of(std::string_view key) { return std::hash<std::string_view>()(key); }

  void append_condition(std::string& txn, std::string_view key) const {
    if (const auto known = mod_revisions_.find(hash_of(key)); known != mod_revisions_.end())
      return append_txn_compare(txn, key, known->second);
    // The first write of a key gets a condition that always holds, and costs the server the same.
    std::string compare;
    append_number(compare, 1, 2);  // result: LESS
    append_number(compare, 2, 2);  // target: MOD
    append_bytes(compare, 3, key);
    append_number(compare, 6, INT64_MAX);
    append_bytes(txn, 1, compare);
  }

  // The failure branch reads the key.
  static void append_fallback(std::string& txn, std::string_view key) {
    std::string range, operation;
    RangeRequest{.key = key}.append_to(range);
    append_bytes(operation, kTxnRange, range);
    append_bytes(txn, 3, operation);
  }

  void read_next() {
    if (history_.peek() == EOF) history_.seekg(0);
    uint64_t size = 0;
    history_.read(reinterpret_cast<char*>(&size), sizeof size);
    next_.resize(size);
    if (!history_.read(next_.data(), static_cast<std::streamsize>(size)))
      throw Failure("cannot read the copy of the history in --work-dir");
  }

  const bool has_whole_passes_;
  std::ifstream history_;
  std::unordered_map<uint64_t, uint64_t> mod_revisions_;  // of the keys written so far, by their hashes
  std::string next_;
  std::set<std::string, std::less<>> in_flight_;
  Watchers watchers_;
  uint64_t expected_events_ = 0, sent_bytes_ = 0, completed_ = 0, without_effect_ = 0;
};

// Reads a random key, or lists from it to the end of its directory.
class UserReads final : public UserWorkload {
 public:
  UserReads(const UserData* data, bool lists, uint64_t seed)
      : UserWorkload(data), lists_(lists), random_(seed) {}
  std::vector<std::string> kinds() const override { return {lists_ ? "list" : "get"}; }

  void next(Operation& operation) override {
    operation.set(Method::kRange, Operation::kNotOlder);
    operation.key = random_.below(data_.keys.size());
    const std::string_view key = data_.keys[operation.key];
    const std::string end = lists_ ? prefix_end(key.substr(0, key.rfind('/') + 1)) : "";
    RangeRequest{.key = key, .end = end, .limit = lists_ ? data_.page_keys : 0}.append_to(operation.request);
  }

  void check(Operation& operation, std::string_view response) override {
    if (KeyValue(bytes_of(response, 2)).key != data_.keys[operation.key])
      throw WrongResponse("a key of the snapshot is missing");
  }

 private:
  const bool lists_;
  Random random_;
};

bool is_replay(const NamedWorkload& workload) { return workload.command.starts_with("snapshot-replay"); }

}  // namespace

std::vector<Command> snapshot_commands(const UserData* data) {
  const auto reads = [data](bool lists) {
    return [=](const Arguments& a) { return std::make_unique<UserReads>(data, lists, a.number("seed")); };
  };
  return {
      {"snapshot-replay", "", "", 0, 0, with_compaction(with_pace({{"passes", Flag::kPositive, "1", ""}})),
       [data](const Arguments& a) { return std::make_unique<HistoryReplay>(data, a.given("passes")); }},
      {"snapshot-get", "", "", 0, 0, with_pace({}), reads(false)},
      {"snapshot-list", "", "", 0, 0, with_pace({}), reads(true)}};
}

void adapt_to(const UserData& data, Comparison& comparison) {
  constexpr uint64_t kMiB = 1 << 20;
  comparison.warnings.emplace_back(
      "a snapshot has no reads and no times, so the reads and all rates are made up; its users, alarms and "
      "leases are left out");
  if (data.revisions == 0 && std::erase_if(comparison.workloads, is_replay) != 0) {
    constexpr const char* kNoHistory =
        "the snapshot has no history to replay; save one some minutes after a compaction";
    if (comparison.workloads.empty()) throw Failure(kNoHistory);
    comparison.warnings.emplace_back(kNoHistory);
  }
  for (NamedWorkload& workload : comparison.workloads) {
    if (!is_replay(workload)) continue;
    workload.description +=
        format(" (%lu revisions, %.1f MiB)", data.revisions, 1.0 * data.history_bytes / kMiB);
    if (data.history_bytes < 16 * kMiB)
      workload.warnings.emplace_back(
          "so short a history repeats often, and may compress better than real writes");
    if (data.split_revisions != 0)
      workload.warnings.push_back(
          format("%lu revision(s) of over 128 changes or 1 MiB are sent in parts", data.split_revisions));
  }
  // A request may have a key three times.
  if (data.largest_entry_bytes <= kMiB / 4) return;
  for (Server& server : comparison.servers)
    server.flags.insert(server.flags.begin(),
                        format("--max-request-bytes=%lu", 3 * data.largest_entry_bytes + kMiB));
}

}  // namespace quorate::bench
