#include "compare/engine_figures.h"

#include "tools/common/curl.h"
#include "workloads/data.h"

namespace quorate::bench {
namespace {

// The pages of all members, one after the other. A server without /metrics gives nothing.
std::string scrape(const Cluster& cluster) {
  const Target target = cluster.target({});
  std::string pages;
  for (const Endpoint& endpoint : target.endpoints) {
    tools::Curl curl;
    curl.set(CURLOPT_URL, endpoint.unix_path.empty()
                              ? endpoint.name + "/metrics"
                              : format("%s://127.0.0.1/metrics", endpoint.tls ? "https" : "http"));
    if (!endpoint.unix_path.empty()) curl.set(CURLOPT_UNIX_SOCKET_PATH, endpoint.unix_path);
    curl.set(CURLOPT_PROXY, "");
    curl.set(CURLOPT_TIMEOUT, 30L);
    curl.set_tls_files(target.tls.cacert);
    curl.collect_body(&pages, 64 << 20);
    if (curl.perform() != CURLE_OK) return {};
  }
  return pages;
}

std::vector<std::string> lines_of(const std::string& pages, const std::string& start) {
  std::vector<std::string> lines = split(pages, '\n');
  std::erase_if(lines, [&](const std::string& line) { return !line.starts_with(start); });
  return lines;
}

double value_of(const std::string& line) { return std::strtod(line.c_str() + line.rfind(' ') + 1, nullptr); }

std::string label_of(const std::string& line, const std::string& label) {
  const size_t at = line.find(label + "=\""), begin = at + label.size() + 2;
  return at == std::string::npos ? "" : line.substr(begin, line.find('"', begin) - begin);
}

class PutsDuringCompaction final : public Workload, Call {
 public:
  std::vector<std::string> kinds() const override { return {"put"}; }

  void start(Session& session, Recorder&) override {
    std::string put, request;
    data_.append_put(put, 0);
    append_number(request, 1, revision_of(session.call(Method::kPut, put)));
    append_number(request, 2, 1);  // physical: respond when the records are gone
    method = Method::kCompact;
    session.control().start(*this, {&request, 1});
    session.flush(session.control());
  }
  void next(Operation& operation) override {
    operation.set(Method::kPut, Operation::kNewer);
    data_.append_put(operation.request, operation.number % data_.keys());
  }
  bool finished(uint64_t) const override { return has_ended_; }
  const std::string& error() const { return error_; }  // of the compaction

 private:
  void on_message(std::string_view, uint64_t) override {}
  void on_end(const std::string& error, uint64_t) override {
    has_ended_ = true;
    error_ = error;
  }

  Dataset data_{"/quorate-bench/compaction/", 8, 1000, 256, 1};
  bool has_ended_ = false;
  std::string error_;
};

}  // namespace

EngineFigures::EngineFigures(const Cluster& cluster)
    : cluster_(cluster), metrics_before_(scrape(cluster)), read_before_(cluster.read_bytes()) {}

void EngineFigures::add_reads(std::vector<Figure>& figures) const {
  const double read = cluster_.read_bytes() - read_before_;
  const std::string metrics = scrape(cluster_);
  const auto increase = [&](const std::string& name) {
    double sum = 0;
    for (const std::string& line : lines_of(metrics, name + " ")) sum += value_of(line);
    for (const std::string& line : lines_of(metrics_before_, name + " ")) sum -= value_of(line);
    return sum;
  };
  const double misses = increase("quorate_cache_misses_total");
  if (const double lookups = misses + increase("quorate_cache_hits_total"); lookups > 0)
    figures.push_back(
        {"engine_lookups_percent", "Look-ups that reached the engine, %", 100 * misses / lookups});
  const double returned = increase("etcd_network_client_grpc_sent_bytes_total");
  if (misses > 0 && returned > 0 && !cluster_.maps_data())
    figures.push_back({"read_amplification", "Bytes read per byte returned", read / returned});
}

void EngineFigures::add_state(Sample& sample) const {
  scrape(cluster_);  // a page has the statistics that the one before it asked for
  sleep_ns(50 * kMillisecond);
  const std::string metrics = scrape(cluster_);
  for (const std::string& line : lines_of(metrics, "quorate_plugin_info{plugin=\"storage-"))
    sample.engine = label_of(line, "plugin") + " " + label_of(line, "version");
  for (const std::string& line : lines_of(metrics, "quorate_engine_statistic{"))
    add_statistic(sample, label_of(line, "name"), value_of(line));
}

void add_statistic(Sample& sample, const std::string& name, double value) {
  constexpr std::string_view kOption = ".option.";
  if (const size_t at = name.find(kOption); at != std::string::npos) {
    sample.options.insert(name.substr(at + kOption.size()));
  } else if (sample.statistics.emplace(name, value).second && name.ends_with("library_version")) {
    const auto number = std::lround(value);
    sample.engine += format(", library %ld.%ld.%ld", number / 10000, number / 100 % 100, number % 100);
  }
}

void measure_compaction(Session& session, std::vector<Figure>& figures) {
  PutsDuringCompaction workload;
  const Result result = run(session, workload, {.clients = 16});
  if (!workload.error().empty()) throw Failure("the compaction failed: " + workload.error());
  if (!result.errors.empty())
    throw Failure("a put beside the compaction failed: " + result.errors.begin()->first);
  figures.push_back({"compaction_s", "Compaction of the history, s", result.seconds});
  if (result.seconds >= 0.02)
    figures.push_back({"compaction_puts_per_s", "Small puts/s meanwhile", result.rate()});
}

}  // namespace quorate::bench
