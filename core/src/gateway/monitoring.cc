#include "gateway/monitoring.h"

#include <algorithm>
#include <array>
#include <memory>
#include <utility>

#include "api/ids.h"
#include "quorate/options.h"
#include "quorate/plugin/json_string.h"
#include "telemetry/metrics.h"

namespace quorate::gateway {
namespace {

using plugin::ListenerRole;
using plugin::Ref;
using telemetry::Monitor;
using telemetry::NodeStatus;
using telemetry::Probe;

template <typename List>
bool contains(const List& list, std::string_view item) {
  return std::find(list.begin(), list.end(), item) != list.end();
}

Handler get_only(Handler handler) {
  return [handler = std::move(handler)](Ref<Exchange> exchange) {
    if (exchange->method() != "GET")
      return exchange->respond_text(405, "Method Not Allowed", {{"allow", "GET"}});
    handler(std::move(exchange));
  };
}

// ---- /version and /members

void serve_version(const NodeStatus& status, Exchange& exchange) {
  std::string body = R"({"etcdserver":")";
  body.append(kEtcdVersion).append(R"(","etcdcluster":)");
  plugin::append_json_string(status.cluster_version.empty() ? "not_decided" : status.cluster_version, &body);
  body.append(R"(,"storage":")").append(kEtcdMinorVersion).append("\"}");
  exchange.respond(200, kJson, body);
}

void append_list(std::string_view name, const std::vector<std::string>& items, std::string* out) {
  out->append(",\"").append(name).append("\":[");
  for (const std::string& item : items) {
    if (out->back() != '[') *out += ',';
    plugin::append_json_string(item, out);
  }
  *out += ']';
}

void serve_members(const NodeStatus& status, Exchange& exchange) {
  std::string body = "[";
  for (const NodeStatus::Member& member : status.members) {
    body.append(body.size() > 1 ? "," : "").append("{\"id\":").append(std::to_string(member.id));
    append_list("peerURLs", member.peer_urls, &body);
    if (member.is_learner) body += ",\"isLearner\":true";
    if (!member.name.empty()) {
      body += ",\"name\":";
      plugin::append_json_string(member.name, &body);
    }
    if (!member.client_urls.empty()) append_list("clientURLs", member.client_urls, &body);
    body += '}';
  }
  exchange.respond(200, kJson, body + "]\n", {{"x-etcd-cluster-id", api::to_hex(status.cluster_id)}});
}

// ---- Health

struct Check {
  std::string_view type;  // the route
  std::string_view name;
  void (*run)(Monitor&, Monitor::ProbeDone);
};

template <Probe kProbe>
void run_probe(Monitor& monitor, Monitor::ProbeDone done) {
  monitor.probe(kProbe, std::move(done));
}

void check_corruption(Monitor& monitor, Monitor::ProbeDone done) {
  const NodeStatus status = monitor.status();
  if (contains(status.alarms, "CORRUPT")) return done("alarm activated: CORRUPT");
  done(status.state_is_good ? "" : "this member is repairing its data");
}

void check_learner(Monitor& monitor, Monitor::ProbeDone done) {
  done(monitor.status().is_learner ? "not supported for learner" : "");
}

constexpr std::array kChecks = {
    Check{"livez", "serializable_read", run_probe<Probe::kAlive>},
    Check{"readyz", "data_corruption", check_corruption},
    Check{"readyz", "serializable_read", run_probe<Probe::kSerializableRead>},
    Check{"readyz", "linearizable_read", run_probe<Probe::kLinearizableRead>},
    Check{"readyz", "non_learner", check_learner},
};

// A request that waits for its checks. It releases the request's memory as soon as the client leaves.
struct Pending {
  Ref<Exchange> exchange;      // null: the client has left
  std::vector<size_t> checks;  // of kChecks
  size_t next = 0;
  std::string report;
  bool failed = false;
};

std::shared_ptr<Pending> hold(Ref<Exchange> exchange) {
  auto pending = std::make_shared<Pending>();
  exchange->set_on_cancel([weak = std::weak_ptr(pending)] {
    if (const auto held = weak.lock()) held->exchange = {};
  });
  pending->exchange = std::move(exchange);
  return pending;
}

class Health {
 public:
  explicit Health(Monitor* monitor) : monitor_(*monitor) {}

  void serve_health(Ref<Exchange> exchange) {
    const NodeStatus status = monitor_.status();
    const std::vector<std::string> excluded = exchange->parameter("exclude");
    for (const std::string_view alarm : status.alarms)
      if (!contains(excluded, alarm)) return finish_health(*exchange, std::string("ALARM ").append(alarm));
    const std::vector<std::string> serializable = exchange->parameter("serializable");
    const bool local = !serializable.empty() && serializable.front() == "true";  // a liveness probe
    if (!local && !status.has_leader) return finish_health(*exchange, "RAFT NO LEADER");
    monitor_.probe(local ? Probe::kAlive : Probe::kLinearizableRead,
                   [this, pending = hold(std::move(exchange))](const std::string& error) {
                     if (pending->exchange)
                       finish_health(*pending->exchange, error.empty() ? error : "RANGE ERROR:" + error);
                   });
  }

  // One check, or with an empty `name` all of `type` that the request does not exclude.
  void serve_checks(std::string_view type, std::string_view name, Ref<Exchange> exchange) {
    const std::vector<std::string> excluded = exchange->parameter("exclude");
    const std::shared_ptr<Pending> pending = hold(std::move(exchange));
    for (size_t i = 0; i < kChecks.size(); ++i) {
      const bool wanted = name.empty() ? !contains(excluded, kChecks[i].name) : name == kChecks[i].name;
      if (wanted && kChecks[i].type == type) pending->checks.push_back(i);
    }
    run_next(pending);
  }

  void write_metrics(telemetry::MetricsWriter* out) const {
    out->counter("etcd_server_health_success", "Requests for /health that passed.", health_.passed);
    out->counter("etcd_server_health_failures", "Requests for /health that failed.", health_.failed);
    for (size_t i = 0; i < kChecks.size(); ++i) {
      if (results_[i].passed + results_[i].failed == 0) continue;
      out->gauge("etcd_server_healthcheck", "1 if the check passed the last time.", results_[i].last_passed,
                 {{"name", kChecks[i].name}, {"type", kChecks[i].type}});
    }
    for (size_t i = 0; i < kChecks.size(); ++i) {
      for (const auto& [status, count] :
           {std::pair{"error", results_[i].failed}, {"success", results_[i].passed}})
        out->counter("etcd_server_healthchecks_total", "Runs of a check.", count,
                     {{"name", kChecks[i].name}, {"status", status}, {"type", kChecks[i].type}});
    }
  }

 private:
  void finish_health(Exchange& exchange, const std::string& reason) {
    ++(reason.empty() ? health_.passed : health_.failed);
    if (reason.empty()) return exchange.respond(200, kPlainText, R"({"health":"true","reason":""})");
    std::string body = R"({"health":"false","reason":)";
    plugin::append_json_string(reason, &body);
    exchange.respond_text(503, body + '}');
  }

  void run_next(const std::shared_ptr<Pending>& pending) {
    if (!pending->exchange) return;
    if (pending->next == pending->checks.size()) {
      Exchange& exchange = *pending->exchange;
      if (pending->failed) return exchange.respond_text(503, pending->report);
      return exchange.respond_text(200,
                                   exchange.parameter("verbose").empty() ? "ok" : pending->report + "ok");
    }
    const size_t index = pending->checks[pending->next++];
    kChecks[index].run(monitor_, [this, pending, index](const std::string& error) {
      const bool passed = error.empty();
      ++(passed ? results_[index].passed : results_[index].failed);
      results_[index].last_passed = passed;
      pending->failed |= !passed;
      pending->report.append(passed ? "[+]" : "[-]").append(kChecks[index].name);
      pending->report.append(passed ? " ok" : " failed: ").append(error).append("\n");
      run_next(pending);
    });
  }

  struct Results {
    uint64_t passed = 0, failed = 0;
    bool last_passed = false;
  };
  Monitor& monitor_;
  Results health_;
  std::array<Results, kChecks.size()> results_;
};

bool accepts_gzip(std::string_view header) {
  const size_t at = header.find("gzip");
  if (at == header.npos) return false;
  const std::string_view item = header.substr(at, header.find(',', at) - at);
  return item.find("q=") == item.npos || item.find_first_of("123456789") != item.npos;
}

}  // namespace

void add_monitoring_routes(Router* router, Monitor* monitor, const MetricsSource& host_metrics, Gzip gzip) {
  const auto health = std::make_shared<Health>(monitor);
  for (const ListenerRole role : {ListenerRole::kClient, ListenerRole::kMetrics}) {
    router->add(role, "/health", get_only([health](Ref<Exchange> e) { health->serve_health(std::move(e)); }));
    router->add(role, "/metrics", [=](const Ref<Exchange>& exchange) {
      telemetry::MetricsWriter out;
      monitor->write_metrics(&out);
      health->write_metrics(&out);
      host_metrics(&out);
      const std::string packed = accepts_gzip(exchange->header("accept-encoding")) ? gzip(out.text()) : "";
      if (packed.empty()) return exchange->respond(200, telemetry::MetricsWriter::kContentType, out.text());
      exchange->respond(200, telemetry::MetricsWriter::kContentType, packed, {{"content-encoding", "gzip"}});
    });
    const auto add_checks = [&](std::string_view type, std::string_view name) {
      router->add(role, std::string("/").append(type).append(name.empty() ? "" : "/").append(name),
                  get_only([=](Ref<Exchange> e) { health->serve_checks(type, name, std::move(e)); }));
    };
    add_checks("livez", "");
    add_checks("readyz", "");
    for (const Check& check : kChecks) add_checks(check.type, check.name);
  }
  for (const ListenerRole role : {ListenerRole::kClient, ListenerRole::kPeer})
    router->add(role, "/version",
                get_only([=](const Ref<Exchange>& e) { serve_version(monitor->status(), *e); }));
  router->add(ListenerRole::kPeer, "/members",
              get_only([=](const Ref<Exchange>& e) { serve_members(monitor->status(), *e); }));
}

}  // namespace quorate::gateway
