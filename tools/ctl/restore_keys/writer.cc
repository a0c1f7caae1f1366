#include "tools/ctl/restore_keys/writer.h"

#include <unistd.h>

#include <set>
#include <utility>

#include "tools/ctl/restore_keys/quotas.h"
#include "tools/ctl/terminal.h"
#include "tools/ctl/text.h"

namespace quorate::ctl::restore_keys {
namespace {

using std::to_string;

constexpr uint64_t kDefaultRequestBytes = 1536 << 10, kBytesPerPart = 512 << 10;
constexpr uint64_t kMaxKeysPerPart = kBytesPerPart / 32;  // a key counts as more than 32 bytes
// Of one transaction, for this program's memory.
constexpr uint64_t kMaxRequestBytes = 32 << 20, kMaxKeys = 100'000;
constexpr char kInParts[] =
    "--in-parts writes several, and clients see the states in between; first stop whatever reacts to these "
    "keys, such as Kubernetes' controllers";

class Writer {
 public:
  Writer(Cluster& cluster, Plan& plan, bool in_parts, const Transact& transact)
      : cluster_(cluster), plan_(plan), in_parts_(in_parts), transact_(transact) {}

  int run() {
    if (!in_parts_ && (plan_.request_bytes() > kMaxRequestBytes || plan_.writes() > kMaxKeys))
      throw too_large();
    if (in_parts_) rehearse_parts();
    const SignalHandler signals([](int) {
      print_error("\nError: interrupted; run the command again to write what is missing\n");
      _exit(kInterrupted);
    });
    try {
      for (ProgressBar bar("Writing"); done_ < plan_.writes(); bar.set(done_, plan_.writes()))
        write(plan_.take(in_parts_ ? kBytesPerPart : UINT64_MAX));
    } catch (const Failure&) {
      if (done_ != 0) report("Run the command again for the rest.\n");
      throw;
    }
    report("");
    return conflicts_.count == 0 ? 0 : kError;
  }

 private:
  Failure too_large() const {
    return {kError, count_of(plan_.writes(), "key") + " (" + format_bytes(plan_.request_bytes()) +
                        ") do not fit into one transaction, and nothing was written. " + kInParts};
  }

  static Failure too_large(const KeyValue& kv) {
    return {kError, go_quote(kv.key()) + " is too large for the cluster; raise its --max-request-bytes"};
  }

  // Otherwise a key that is too large, or that the user may not write, would stop the run halfway.
  void rehearse_parts() const {
    constexpr size_t kKeysPerRehearsal = 512;
    const bool checks_permissions = cluster_.may_check_permissions();
    const auto size_of = [](const KeyValue& kv) { return 2 * kv.key().size() + kv.value().size(); };
    KeyValue largest;
    std::vector<KeyValue> names;
    plan_.for_each_write([&](const KeyValue& kv) {
      if (size_of(kv) > size_of(largest)) largest = kv;
      if (!checks_permissions) return;
      names.emplace_back().set_key(kv.key());
      names.back().set_version(kv.version());
      if (names.size() == kKeysPerRehearsal) rehearse(std::exchange(names, {}));
    });
    rehearse(names);
    rehearse({&largest, 1});
  }

  void rehearse(std::span<const KeyValue> keys) const {
    if (keys.empty() || cluster_.rehearse({keys.begin(), keys.end()})) return;
    if (keys.size() == 1) throw too_large(keys[0]);
    rehearse(keys.first(keys.size() / 2));
    rehearse(keys.subspan(keys.size() / 2));
  }

  void write(std::span<const KeyValue> keys) {
    if (const std::optional<Cluster::Written> written = transact_(keys)) {
      ++transactions_;
      done_ += keys.size();
      revision_ = written->revision;
      for (const std::string& key : written->conflicts) conflicts_.add(key, plan_.limit());
      const std::set<std::string_view> left(written->conflicts.begin(), written->conflicts.end());
      for (const KeyValue& kv : keys) deleted_ += is_deletion(kv) && !left.contains(kv.key()) ? 1 : 0;
      return;
    }
    if (keys.size() == 1) throw too_large(keys[0]);
    if (!in_parts_) throw too_large();
    write(keys.first(keys.size() / 2));
    write(keys.subspan(keys.size() / 2));
  }

  void report(const std::string& advice) const {
    print_list("Conflict: left", conflicts_, " that another client has changed meanwhile");
    print("Wrote " + count_of(done_ - conflicts_.count - deleted_, "key") +
          (deleted_ == 0 ? "" : " and deleted " + to_string(deleted_)) + " in " +
          count_of(transactions_, "transaction") + ", up to revision " + to_string(revision_) + ".\n" +
          advice);
  }

  Cluster& cluster_;
  Plan& plan_;
  const bool in_parts_;
  const Transact& transact_;
  uint64_t done_ = 0, deleted_ = 0, transactions_ = 0;
  int64_t revision_ = 0;
  KeyList conflicts_;
};

}  // namespace

int execute_plan(const Arguments& arguments, Cluster& cluster, Plan& plan, const Transact& transact,
                 const std::string& how_to_apply) {
  if (plan.writes() == 0) return print("There is nothing to write.\n"), 0;
  const bool in_parts = arguments.boolean("in-parts");
  check_quotas(cluster, plan, in_parts ? kMaxKeysPerPart : kMaxKeys);
  if (arguments.boolean("apply")) return Writer(cluster, plan, in_parts, transact).run();
  if (plan.request_bytes() > kDefaultRequestBytes && !in_parts)
    print("With " + format_bytes(plan.request_bytes()) + ", this may be too much for one transaction. " +
          kInParts + ".\n");
  print("Nothing was written. " + how_to_apply + "\n");
  return 0;
}

}  // namespace quorate::ctl::restore_keys
