// Mixes like those of Kubernetes API servers.
#include <array>
#include <optional>

#include "workloads/data.h"
#include "workloads/kubernetes_objects.h"
#include "workloads/paged_list.h"
#include "workloads/watchers.h"
#include "workloads/workloads.h"

namespace quorate::bench {
namespace {

// Cumulative weights, by kind.
using Mix = std::array<uint64_t, 6>;
constexpr Mix kGeneralMix = {400, 650, 700, 800, 998, 1000};
// What Google published for 130,000 nodes: 13,000 lease updates, 1,000 bindings and 1,000 new pods a second.
constexpr Mix kSchedulingMix = {13, 14, 15, 15, 15, 15};

class Kubernetes final : public Workload {
 public:
  explicit Kubernetes(const Arguments& arguments)
      : prefix_(arguments.text("prefix")),
        pods_(arguments.number("pods")),
        pod_size_(arguments.number("pod-size")),
        watchers_of_kind_(arguments.number("watchers")),
        list_interval_(arguments.duration("list-interval")),
        list_limit_(arguments.number("list-limit")),
        list_streams_(arguments.on("list-streams")),
        mix_(arguments.choice("mix", "general", "scheduling") ? kSchedulingMix : kGeneralMix),
        random_(arguments.number("seed")) {
    const uint64_t nodes = arguments.number("nodes");
    if (pods_ + nodes > 10'000'000) throw UsageError("--pods and --nodes must add up to at most 10000000");
    if (pods_ < arguments.number("clients"))
      throw UsageError("--pods must be at least --clients, since no two clients change the same object");
    if (pod_size_ > 1'000'000) throw UsageError("--pod-size must be at most 1000000");
    objects_.resize(pods_ + nodes);
    std::string space, app;
    for (uint64_t i = 0; i < pods_; ++i) {
      if (i % kPodsPerNamespace == 0) space = namespace_of(i);
      if (i % kReplicas == 0) {
        app = application_name(random_);
        templates_.push_back(pod_template(space, app, pod_size_, random_));
      }
      objects_[i] = {format("%spods/%s/%s-%06lx", prefix_.c_str(), space.c_str(), app.c_str(), i),
                     i / kReplicas};
    }
    templates_.push_back(lease_template());
    for (uint64_t i = 0; i < nodes; ++i)
      objects_[pods_ + i] = {format("%sleases/kube-node-lease/node-%06lx", prefix_.c_str(), i),
                             templates_.size() - 1};
  }

  std::vector<std::string> kinds() const override {
    return {"renew node lease", "update pod", "replace pod", "create event", "get pod", "list pods"};
  }

  void preload(Session& session, bool show_progress) override {
    // The objects of a real cluster are not created in the order of their keys.
    const std::vector<uint64_t> order = shuffled(objects_.size(), random_);
    Preload preload{order.size(), std::max<uint64_t>(8192, pod_size_ + 2048), {}, {}};
    preload.make = [&](std::string& put, uint64_t i) {
      append_put(put, objects_[order[i]].key, templates_[objects_[order[i]].value]);
    };
    preload.written = [&](uint64_t first, uint64_t count, uint64_t revision) {
      for (uint64_t i = first; i < first + count; ++i) objects_[order[i]].revision = revision;
    };
    preload.run(session, show_progress);
  }

  void start(Session& session, Recorder& recorder) override {
    std::string grant;
    append_number(grant, 1, 3600);
    event_lease_ = number_of(session.call(Method::kLeaseGrant, grant), 2);
    for (const char* resource : {"pods/", "leases/"}) {
      const std::string key = prefix_ + resource;
      for (uint64_t i = 0; i < watchers_of_kind_; ++i)
        watchers_.open(session, session.connect(), recorder, {Watchers::request(key, prefix_end(key), true)});
    }
    watchers_.on_event = [this](const KeyValue& entry, uint64_t now) {
      lag_.on_event(entry.mod_revision, now);
    };
    watchers_.wait_until_created(session);
    if (list_interval_ != 0)
      all_pods_.emplace(session, recorder, prefix_ + "pods/", list_interval_, list_limit_, list_streams_);
  }

  void next(Operation& operation) override {
    if (all_pods_) all_pods_->start_if_due(operation.due);
    operation.kind = std::upper_bound(mix_.begin(), mix_.end(), random_.below(mix_.back())) - mix_.begin();
    if (operation.kind == kCreateEvent) return create_event(operation);
    if (operation.kind == kListPods) return list_pods(operation);
    operation.key =
        operation.kind == kRenewLease ? pods_ + random_.below(objects_.size() - pods_) : random_.below(pods_);
    for (size_t tried = 0; objects_[operation.key].busy;
         operation.key = (operation.key + 1) % objects_.size())
      if (++tried > objects_.size()) throw Failure("every object is in an unknown state after errors");
    if (operation.key >= pods_)
      operation.kind = kRenewLease;
    else if (operation.kind == kRenewLease)
      operation.kind = kUpdatePod;
    Object& object = objects_[operation.key];
    object.busy = true;
    if (operation.kind == kGetPod) {
      operation.set(Method::kRange, Operation::kNotOlder);
      return RangeRequest{.key = object.key}.append_to(operation.request);
    }
    operation.set(Method::kTxn, Operation::kNewer);
    operation.count = operation.kind == kReplacePod ? kTxnDelete : kTxnPut;
    append_change(operation, object);
  }

  void check(Operation& operation, std::string_view response) override {
    if (operation.kind == kCreateEvent) return check_txn(response, 1);
    if (operation.kind == kListPods) return check_list(operation, response);
    Object& object = objects_[operation.key];
    if (operation.kind == kGetPod) {
      object.busy = false;
      const KeyValue entry(bytes_of(response, 2));
      if (entry.key != object.key || entry.mod_revision != object.revision ||
          entry.value.size() != templates_[object.value].size())
        throw WrongResponse("a get did not return the last version of a pod");
      return;
    }
    check_txn(response, 1);
    expected_events_ += watchers_of_kind_;
    lag_.on_write(revision_of(response), now_ns());
    object.busy = operation.count == kTxnDelete;
    object.revision = object.busy ? 0 : revision_of(response);
    if (!object.busy) return;
    operation.follow_up(Method::kTxn, Operation::kNewer);
    operation.count = kTxnPut;
    append_change(operation, object);
  }

  uint64_t missing_events() const override {
    return expected_events_ - std::min(expected_events_, watchers_.events());
  }
  void finish(Session&, Result& result) override {
    watchers_.check_total(expected_events_, result);
    if (watchers_of_kind_ != 0)
      result.figures.push_back(
          {"longest_watch_lag_s", "Longest lag of a watcher, s", to_seconds(lag_.longest_ns())});
    if (all_pods_) all_pods_->add_figures(result);
  }

  uint64_t live_bytes(uint64_t) const override {
    uint64_t bytes = event_bytes_;
    for (const Object& object : objects_) bytes += object.key.size() + templates_[object.value].size();
    return bytes;
  }

 private:
  enum Kind { kRenewLease, kUpdatePod, kReplacePod, kCreateEvent, kGetPod, kListPods };
  static constexpr uint64_t kReplicas = 10, kPodsPerNamespace = 100;

  struct Object {
    std::string key;
    size_t value = 0;  // an index into templates_
    uint64_t revision = 0;
    bool busy = false;
  };

  static std::string namespace_of(uint64_t pod) { return format("team-%05lu", pod / kPodsPerNamespace); }

  void append_put(std::string& out, const std::string& key, const Template& value) {
    append_bytes(out, 1, key);
    append_length(out, 2, value.size());
    value.append_to(out, random_);
    count_put(key.size() + value.size());
  }

  // Conditional on the last revision, as every write of the API server is.
  void append_change(Operation& operation, const Object& object) {
    append_txn_compare(operation.request, object.key, object.revision);
    inner_.clear();
    if (operation.count == kTxnDelete)
      append_bytes(inner_, 1, object.key);
    else
      append_put(inner_, object.key, templates_[object.value]);
    append_txn_op(operation.request, static_cast<TxnOp>(operation.count), inner_);
  }

  void create_event(Operation& operation) {
    // The lease id keeps the key apart from those of earlier runs.
    const std::string key =
        format("%sevents/%s/%lx.%lx", prefix_.c_str(), namespace_of(random_.below(pods_)).c_str(),
               event_lease_, operation.number);
    operation.set(Method::kTxn, Operation::kNewer);
    append_txn_compare(operation.request, key, 0);
    inner_.clear();
    append_put(inner_, key, event_);
    append_number(inner_, 3, event_lease_);
    append_txn_op(operation.request, kTxnPut, inner_);
    event_bytes_ += key.size() + event_.size();
  }

  std::string pods_of(uint64_t pod) const {
    return format("%spods/%s/", prefix_.c_str(), namespace_of(pod).c_str());
  }

  void list_pods(Operation& operation) {
    operation.set(Method::kRange, Operation::kNotOlder);
    operation.key = random_.below(pods_);
    const std::string key = pods_of(operation.key);
    RangeRequest{key, prefix_end(key), 500}.append_to(operation.request);
  }

  void check_list(const Operation& operation, std::string_view response) const {
    const std::string prefix = pods_of(operation.key);
    const RangeSummary summary = read_range(response, [&](const KeyValue& entry) {
      if (!entry.key.starts_with(prefix) || !entry.value.starts_with("k8s"))
        throw WrongResponse("a list returned something other than a pod of its namespace");
    });
    if (summary.returned != std::min<uint64_t>(summary.count, 500))
      throw WrongResponse("the pods of a list do not match its count");
  }

  const std::string prefix_;
  const uint64_t pods_, pod_size_, watchers_of_kind_, list_interval_, list_limit_;
  const bool list_streams_;
  const Mix mix_;
  Random random_;
  std::vector<Template> templates_;
  const Template event_ = event_template();
  std::vector<Object> objects_;  // pods, then node leases
  Watchers watchers_;
  WatchLag lag_;
  std::optional<PagedList> all_pods_;
  uint64_t event_lease_ = 0, event_bytes_ = 0, expected_events_ = 0;
  std::string inner_;
};

}  // namespace

Command kubernetes_command() {
  return {"kubernetes",
          "",
          "Write pods and node leases, then update, read and watch them like an API server",
          0,
          0,
          with_compaction(with_pace(
              {{"pods", Flag::kPositive, "10000", "Pods, 100 per namespace"},
               {"pod-size", Flag::kPositive, "4000",
                "Pods get more containers until they have about this many bytes"},
               {"nodes", Flag::kPositive, "1000", "Nodes, each with a lease object"},
               {"mix", Flag::kText, "general",
                "general, or scheduling: node leases and pod writes, without reads"},
               {"watchers", Flag::kCount, "1", "Watchers of pods, and of node leases"},
               {"list-interval", Flag::kDuration, "0", "List all pods this often"},
               {"list-limit", Flag::kPositive, "500", "Pods in a page of those lists"},
               {"list-streams", Flag::kSwitch, "false", "Make every second of those lists a RangeStream"},
               prefix_flag("registry")})),
          [](const Arguments& arguments) { return std::make_unique<Kubernetes>(arguments); }};
}

}  // namespace quorate::bench
