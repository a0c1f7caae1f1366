#include "workloads/kubernetes_objects.h"

#include "base/strings.h"
#include "client/proto.h"
#include "tools/common/hex.h"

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
    variable = upper_case(variable);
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

}  // namespace

Template::Template(std::string text) : text_(std::move(text)) {
  for (size_t at = 0; (at = text_.find_first_of("^#~", at)) != std::string::npos; ++at) holes_.push_back(at);
}

void Template::append_to(std::string& out, Random& random) const {
  const size_t start = out.size();
  out += text_;
  for (const size_t hole : holes_) randomise(&out[start + hole], 1, random);
}

std::string application_name(Random& random) {
  std::string name = word(random);
  name.append("-").append(word(random));
  return name;
}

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

}  // namespace quorate::bench
