// A mix like that of a Kubernetes API server. Pods, node leases and events have the structure and size of
// serialised ones: mostly field names and text that replicas share, with random ids in between.
#include <array>
#include <optional>

#include "tools/common/hex.h"
#include "workloads/data.h"
#include "workloads/paged_list.h"
#include "workloads/watchers.h"
#include "workloads/workloads.h"

namespace quorate::bench {
namespace {

// Replaces placeholders: ^ by a hexadecimal digit, # by a decimal one, ~ by a letter of a generated name.
void randomise(char* text, size_t size, Random& random) {
  for (char* c = text; c != text + size; ++c) {
    if (*c == '^') *c = tools::hex_digit(random.next());
    if (*c == '#') *c = static_cast<char>('0' + random.below(10));
    if (*c == '~') *c = "bcdfghjklmnpqrstvwxz2456789"[random.below(27)];
  }
}

std::string randomised(std::string text, Random& random) {
  randomise(text.data(), text.size(), random);
  return text;
}

// A protobuf message of length-delimited fields, numbered from 1.
std::string message(std::initializer_list<std::string_view> fields) {
  std::string out;
  int number = 0;
  for (const std::string_view field : fields) append_bytes(out, ++number, field);
  return out;
}

// The managedFields notation for a set of fields.
std::string field_set(std::string_view names) {
  std::string out = R"(".":{})";
  for (const std::string& name : split(names, ' ')) out.append(",\"f:").append(name).append("\":{}");
  return out;
}

std::string object(const char* version, const char* kind, const std::string& body) {
  return std::string("k8s\0", 4) + message({message({version, kind}), body, "", ""});
}

constexpr const char* kUid = "^^^^^^^^-^^^^-4^^^-^^^^-^^^^^^^^^^^^";
constexpr const char* kTime = "\x08~~~\xb8\x06\x10~";
constexpr const char* kNode = "ip-10-0-###-##.eu-west-1.compute.internal";

// A text whose placeholders are filled anew for each value.
class Template {
 public:
  explicit Template(std::string text) : text_(std::move(text)) {
    for (size_t at = 0; (at = text_.find_first_of("^#~", at)) != std::string::npos; ++at)
      holes_.push_back(at);
  }
  size_t size() const { return text_.size(); }
  void append_to(std::string& out, Random& random) const {
    const size_t start = out.size();
    out += text_;
    for (const size_t hole : holes_) randomise(&out[start + hole], 1, random);
  }

 private:
  std::string text_;
  std::vector<size_t> holes_;
};

std::string word(Random& random) {
  static const std::vector<std::string> words = split(
      "account api audit auth batch billing cache cart catalog checkout config data edge email event export "
      "feed "
      "gateway graph image index ingest inventory ledger log mail media metrics model notify order payment "
      "policy price profile proxy queue rank report review route search session shipping stream sync token "
      "trace user vault web worker",
      ' ');
  return words[random.below(words.size())];
}

struct Container {
  void add(const Container& other) {
    spec += other.spec;
    status += other.status;
    managed += other.managed;
  }

  std::string spec, status, managed;
};

Container make_container(const std::string& name, Random& random) {
  const std::string image =
      randomised(format("registry.example.com/platform/%s:v#.##.#", name.c_str()), random);
  const std::string digest = randomised(std::string(64, '^'), random);
  std::string variables, managed_variables;
  for (uint64_t left = 2 + random.below(9); left > 0; --left) {
    const std::string service = word(random);
    std::string variable = format("%s_%s_URL", service.c_str(), word(random).c_str());
    for (char& c : variable) c = static_cast<char>(toupper(c));
    const std::string url =
        format("http://%s.%s.svc.cluster.local:8###", service.c_str(), word(random).c_str());
    append_bytes(variables, 7, message({variable, randomised(url, random)}));
    managed_variables +=
        format(R"(,"k:{\"name\":\"%s\"}":{%s})", variable.c_str(), field_set("name value").c_str());
  }
  const std::string resources =
      randomised(message({message({"cpu", "##0m"}), message({"memory", "###Mi"})}), random);
  return {
      message({name, image, message({"http", "TCP"}), variables, resources,
               message({"kube-api-access-~~~~~", "/var/run/secrets/kubernetes.io/serviceaccount"}),
               message({"/healthz", "http", "HTTP"}), "/dev/termination-log", "IfNotPresent", "File"}),
      message({name, kTime, image, format("%s@sha256:%s", split(image, ':')[0].c_str(), digest.c_str()),
               "containerd://" + std::string(64, '^')}),
      format(R"("k:{\"name\":\"%s\"}":{%s,"f:env":{".":{}%s},"f:readinessProbe":{%s},"f:resources":{%s}},)",
             name.c_str(),
             field_set("image imagePullPolicy name ports terminationMessagePath terminationMessagePolicy")
                 .c_str(),
             managed_variables.c_str(),
             field_set("failureThreshold httpGet periodSeconds successThreshold timeoutSeconds").c_str(),
             field_set("limits requests cpu memory").c_str())};
}

std::string pod_text(const std::string& space, const std::string& app, const std::string& hash,
                     const std::string& owner, const Container& containers) {
  const std::string replica_set = app + "-" + hash;
  std::string conditions, managed_conditions;
  for (const char* type :
       {"PodReadyToStartContainers", "Initialized", "Ready", "ContainersReady", "PodScheduled"}) {
    append_bytes(conditions, 2, message({type, "True", "", kTime, "", ""}));
    managed_conditions += format(R"("k:{\"type\":\"%s\"}":{%s},)", type,
                                 field_set("lastProbeTime lastTransitionTime status type").c_str());
  }
  const std::string managed_spec = format(
      R"({"f:metadata":{"f:generateName":{},"f:labels":{%s},"f:ownerReferences":{"k:{\"uid\":\"%s\"}":{}}},)"
      R"("f:spec":{"f:containers":{%s},%s}})",
      field_set("app.kubernetes.io/name pod-template-hash").c_str(), owner.c_str(),
      containers.managed.c_str(),
      field_set("dnsPolicy enableServiceLinks restartPolicy schedulerName securityContext serviceAccountName "
                "terminationGracePeriodSeconds")
          .c_str());
  const std::string managed_status =
      format(R"({"f:status":{"f:conditions":{%s},%s}})", managed_conditions.c_str(),
             field_set("containerStatuses hostIP hostIPs phase podIP podIPs startTime").c_str());
  const std::string metadata =
      message({replica_set + "-~~~~~", replica_set + "-", space, kUid, kTime,
               message({"app.kubernetes.io/name", app}), message({"pod-template-hash", hash}),
               message({"ReplicaSet", replica_set, owner, "apps/v1"}),
               message({"kube-controller-manager", "Update", "v1", kTime, "FieldsV1", managed_spec}),
               message({"kubelet", "Update", "v1", kTime, "FieldsV1", managed_status, "status"})});
  const std::string spec =
      message({message({"kube-api-access-~~~~~", "token", "kube-root-ca.crt", "ca.crt", "namespace",
                        "metadata.namespace"}),
               containers.spec, "Always", "ClusterFirst", app, kNode, "default-scheduler",
               message({"node.kubernetes.io/not-ready", "Exists", "NoExecute"}),
               message({"node.kubernetes.io/unreachable", "Exists", "NoExecute"}), "PreemptLowerPriority"});
  const std::string status =
      message({"Running", conditions, "10.0.###.##", "10.244.###.##", kTime, containers.status, "Burstable"});
  return object("v1", "Pod", message({metadata, spec, status}));
}

// The pods of one deployment. They get more containers until they have about `size` bytes.
Template pod_template(const std::string& space, const std::string& app, uint64_t size, Random& random) {
  constexpr uint64_t kHalfContainer = 900;
  const std::string hash = randomised("~~~~~~~~~~", random), owner = randomised(kUid, random);
  Container containers = make_container(app, random);
  if (random.below(3) == 0) containers.add(make_container(word(random), random));
  for (;; containers.add(make_container(word(random), random))) {
    std::string text = pod_text(space, app, hash, owner, containers);
    if (text.size() + kHalfContainer >= size) return Template(std::move(text));
  }
}

Template lease_template() {
  const std::string managed =
      format(R"({"f:metadata":{"f:ownerReferences":{".":{},"k:{\"uid\":\"%s\"}":{}}},"f:spec":{%s}})", kUid,
             field_set("holderIdentity leaseDurationSeconds renewTime").c_str());
  const std::string metadata =
      message({kNode, "kube-node-lease", kUid, kTime, message({"Node", kNode, kUid, "v1"}),
               message({"kubelet", "Update", "coordination.k8s.io/v1", kTime, "FieldsV1", managed})});
  return Template(object("coordination.k8s.io/v1", "Lease", message({metadata, message({kNode, kTime})})));
}

Template event_template() {
  const std::string managed = field_set(
      "count firstTimestamp involvedObject lastTimestamp message reason reportingComponent source type");
  const std::string metadata = message({"worker-~~~~~~~~~~-~~~~~.^^^^^^^^^^^^^^^^", "default", kUid, kTime,
                                        message({"kubelet", "Update", "v1", kTime, "FieldsV1", managed})});
  return Template(object(
      "v1", "Event",
      message({metadata, message({"Pod", "default", "worker-~~~~~~~~~~-~~~~~", kUid, "v1", "########"}),
               "Pulled",
               "Container image \"registry.example.com/platform/worker:v#.##.#\" already present on machine",
               message({"kubelet", kNode}), kTime, kTime, "Normal"})));
}

class Kubernetes final : public Workload {
 public:
  explicit Kubernetes(const Arguments& arguments)
      : prefix_(arguments.text("prefix")),
        pods_(arguments.number("pods")),
        pod_size_(arguments.number("pod-size")),
        watchers_of_kind_(arguments.number("watchers")),
        list_interval_(arguments.duration("list-interval")),
        list_streams_(arguments.on("list-streams")),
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
        app = word(random_);
        app.append("-").append(word(random_));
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
    std::vector<Object*> order(objects_.size());
    for (size_t i = 0; i < order.size(); ++i) {
      order[i] = &objects_[i];
      std::swap(order[i], order[random_.below(i + 1)]);
    }
    Preload preload{order.size(), std::max<uint64_t>(8192, pod_size_ + 2048), {}, {}};
    preload.make = [&](std::string& put, uint64_t i) {
      append_put(put, order[i]->key, templates_[order[i]->value]);
    };
    preload.written = [&](uint64_t first, uint64_t count, uint64_t revision) {
      for (uint64_t i = first; i < first + count; ++i) order[i]->revision = revision;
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
    watchers_.wait_until_created(session);
    if (list_interval_ != 0)
      all_pods_.emplace(session, recorder, prefix_ + "pods/", list_interval_, list_streams_);
  }

  void next(Operation& operation) override {
    if (all_pods_) all_pods_->start_if_due(operation.due);
    constexpr std::array<uint64_t, 5> kPerMille = {400, 650, 700, 800, 998};  // cumulative, by kind
    operation.kind =
        std::upper_bound(kPerMille.begin(), kPerMille.end(), random_.below(1000)) - kPerMille.begin();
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
        throw WrongAnswer("a get did not return the last version of a pod");
      return;
    }
    check_txn(response, 1);
    expected_events_ += watchers_of_kind_;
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
        throw WrongAnswer("a list returned something other than a pod of its namespace");
    });
    if (summary.returned != std::min<uint64_t>(summary.count, 500))
      throw WrongAnswer("the pods of a list do not match its count");
  }

  const std::string prefix_;
  const uint64_t pods_, pod_size_, watchers_of_kind_, list_interval_;
  const bool list_streams_;
  Random random_;
  std::vector<Template> templates_;
  const Template event_ = event_template();
  std::vector<Object> objects_;  // pods, then node leases
  Watchers watchers_;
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
               {"watchers", Flag::kCount, "1", "Watchers of pods, and of node leases"},
               {"list-interval", Flag::kDuration, "0", "List all pods this often, in pages of 500"},
               {"list-streams", Flag::kSwitch, "false", "Make every second of those lists a RangeStream"},
               prefix_flag("registry")})),
          [](const Arguments& arguments) { return std::make_unique<Kubernetes>(arguments); }};
}

}  // namespace quorate::bench
