#include "json_output.h"

#include <nlohmann/json.hpp>

#include "compare/ranking.h"
#include "report/plots.h"

// From embedded.cc.
extern "C" const char quorate_report_page[];

namespace quorate::bench {
namespace {

using Json = nlohmann::ordered_json;

std::string dump(const Json& json, int indent) {
  return json.dump(indent, ' ', true, Json::error_handler_t::replace);
}

Json latency_json(const Histogram& latency) {
  Json json;
  json["count"] = latency.count();
  json["min_ms"] = latency.min() / 1e6;
  json["mean_ms"] = latency.mean() / 1e6;
  json["p50_ms"] = latency.quantile(0.5) / 1e6;
  json["p90_ms"] = latency.quantile(0.9) / 1e6;
  json["p99_ms"] = latency.quantile(0.99) / 1e6;
  json["p999_ms"] = latency.quantile(0.999) / 1e6;
  json["max_ms"] = latency.max() / 1e6;
  return json;
}

Json timeline_json(const std::vector<Result::Interval>& timeline) {
  Json operations = Json::array(), latencies = Json::array(), json;
  for (const Result::Interval& interval : timeline) {
    operations.push_back(interval.operations);
    latencies.push_back(interval.max_latency / 1e6);
  }
  json["interval_s"] = to_seconds(Result::kInterval);
  json["operations"] = operations;
  json["max_latency_ms"] = latencies;
  return json;
}

Json spreads_json(const std::vector<std::optional<Spread>>& spreads, bool are_ratios) {
  Json list = Json::array();
  for (const std::optional<Spread>& spread : spreads) {
    Json& json = list.emplace_back();
    if (!spread) continue;
    json["median"] = spread->median;
    if (are_ratios && spread->min > 0) json["geometric_mean"] = spread->center;
    json["min"] = spread->min;
    json["max"] = spread->max;
  }
  return list;
}

Json manifest(const Comparison& comparison) {
  Json json;
  for (const auto& [name, value] : comparison.environment) json["environment"][name] = value;
  json["arguments"] = comparison.arguments;
  json["rounds"] = comparison.rounds;
  json["finished_rounds"] = comparison.rounds_text();
  json["members"] = comparison.members;
  json["warnings"] = comparison.warnings_and_differences();
  const Ranking ranking = ranking_of(comparison);
  json["ranking"] = {{"table", ranking.table}, {"legend", ranking.legend}};
  json["data_profile"] = Json::array();
  for (const Figure& figure : comparison.user_data.profile)
    json["data_profile"].push_back({{"id", figure.id}, {"label", figure.label}, {"value", figure.value}});
  for (const Server& server : comparison.servers) {
    Json& entry = json["servers"].emplace_back();
    entry["name"] = server.name;
    entry["binary"] = server.binary;
    entry["version"] = server.version;
    entry["sha256"] = server.sha256;
    entry["flags"] = server.flags;
    entry["plugins_toml"] = server.plugins;
    entry["engine_options"] = comparison.options_of(json["servers"].size() - 1);
  }
  for (size_t i = 0; i < comparison.workloads.size(); ++i) {
    Json figures = Json::array(), runs = Json::array();
    for (const Row& row : comparison.rows(i)) {
      Json& figure = figures.emplace_back();
      figure["id"] = row.id;
      figure["label"] = row.label;
      figure["values"] = spreads_json(row.values, false);
      figure["ratios"] = spreads_json(row.ratios, true);
      figure["comparable"] = row.is_comparable;
    }
    for (const Sample& sample : comparison.samples) {
      if (sample.workload != i) continue;
      Json& run = runs.emplace_back();
      run["server"] = sample.server;
      run["round"] = sample.round + 1;
      run["warnings"] = sample.warnings;
      run["error"] = sample.error;
      run["engine"] = sample.engine;
      run["engine_statistics"] = sample.statistics;
    }
    Json& entry = json["workloads"].emplace_back();
    entry["name"] = comparison.workloads[i].name;
    entry["description"] = comparison.workloads[i].description;
    entry["command"] = comparison.workloads[i].command;
    entry["warnings"] = comparison.workloads[i].all_warnings();
    entry["finished_rounds"] = comparison.finished_rounds(i);
    entry["figures"] = figures;
    entry["runs"] = runs;
  }
  return json;
}

// What a repeated run should have in common with the first.
std::map<std::string, std::string> setup_of(const Json& json) {
  std::map<std::string, std::string> setup;
  for (const auto& [name, value] : json.at("environment").items()) setup[name] = dump(value, -1);
  for (const char* name : {"command", "started", "load_average"}) setup.erase(name);
  for (const char* name : {"rounds", "members"}) setup[name] = dump(json.at(name), -1);
  for (const Json& server : json.at("servers")) {
    const std::string name = server.at("name").get<std::string>() + ": ";
    for (const char* part : {"version", "flags"}) setup[name + part] = dump(server.at(part), -1);
    for (const auto& [file, hash] : server.at("sha256").items())
      setup[format("%sthe SHA-256 of %s", name.c_str(), file.c_str())] = hash;
  }
  for (const Json& workload : json.at("workloads"))
    setup["the workload " + workload.at("name").get<std::string>()] = dump(workload.at("command"), -1);
  return setup;
}

UsageError no_manifest(const std::string& path) {
  return UsageError(format("cannot read %s as a manifest.json of 0.7.0 or later", path.c_str()));
}

}  // namespace

std::string result_json(const std::string& command, const Result& result) {
  Json json;
  json["command"] = command;
  json["partial"] = result.partial;
  json["seconds"] = result.seconds;
  json["operations"] = result.operations;
  json["ops_per_s"] = result.rate();
  json["latency"] = latency_json(result.latency);
  for (const Result::Kind& kind : result.kinds)
    if (kind.latency.count() > 0) json["by_operation"][kind.name] = latency_json(kind.latency);
  json["longest_stall_ms"] = result.longest_stall / 1e6;
  for (const Figure& figure : result.figures) json[figure.id] = figure.value;
  json["client_cpu_us_per_op"] = result.per_operation_us(result.client_cpu);
  json["client_busy"] = result.client_busy;
  json["client_limited"] = result.client_limited;
  json["warnings"] = result.warnings;
  json["errors"] = Json::object();
  for (const auto& [error, count] : result.errors) json["errors"][error] = count;
  json["timeline"] = timeline_json(result.timeline);
  return dump(json, -1);
}

std::string plain_log_line(const std::string& line) {
  const Json json = Json::parse(line, nullptr, false);
  const auto text = [&](const char* key) {
    return json.contains(key) && json[key].is_string() ? json[key].get<std::string>() : std::string();
  };
  std::string message = text("msg"), error = text("error");
  if (message.empty()) return line;
  // The user has never seen the generated file that such an error begins with.
  if (const size_t file = error.find("/plugins.toml:"); file != std::string::npos)
    if (const size_t end = error.find(": ", file); end != std::string::npos) error.erase(0, end + 2);
  if (!error.empty()) message.append(": ").append(error);
  return message;
}

std::string manifest_json(const Comparison& comparison) { return dump(manifest(comparison), 2) + "\n"; }

std::string report_html(const Comparison& comparison) {
  Json json = manifest(comparison);
  json["plots"] = Json::array();
  for (const Plot& plot : plots_of(comparison))
    json["plots"].push_back({{"id", plot.id}, {"workload", plot.workload}, {"svg", to_svg(plot)}});
  // Without a "<", no text can end the script element that holds the data.
  std::string data;
  for (const char c : dump(json, -1)) data += c == '<' ? "\\u003c" : std::string(1, c);
  std::string page = quorate_report_page;
  constexpr std::string_view kData = "@DATA@";
  return page.replace(page.find(kData), kData.size(), data);
}

std::string sample_json(const Sample& sample) {
  Json json = {{"engine", sample.engine},
               {"options", sample.options},
               {"statistics", sample.statistics},
               {"warnings", sample.warnings}};
  for (const Figure& figure : sample.figures)
    json["figures"].push_back({figure.id, figure.label, figure.value});
  for (const Result::Interval& part : sample.timeline)
    json["timeline"].push_back({part.operations, part.min_latency, part.max_latency, part.total_latency});
  return dump(json, -1);
}

void read_sample(const std::string& line, Sample& sample) try {
  const Json json = Json::parse(line);
  json.at("engine").get_to(sample.engine);
  json.at("options").get_to(sample.options);
  json.at("statistics").get_to(sample.statistics);
  json.at("warnings").get_to(sample.warnings);
  for (const Json& part : json.at("timeline"))
    sample.timeline.push_back({part.at(0), part.at(1), part.at(2), part.at(3)});
  for (const Json& part : json.at("figures")) sample.figures.push_back({part.at(0), part.at(1), part.at(2)});
} catch (const Json::exception& error) {
  throw Failure(format("cannot read the measurement: %s", error.what()));
}

std::vector<std::string> arguments_of_manifest(const std::string& path) try {
  return Json::parse(read_file(path)).at("arguments");
} catch (const Json::exception&) {
  throw no_manifest(path);
}

std::vector<std::string> differences_from(const std::string& path, const Comparison& comparison) try {
  auto before = setup_of(Json::parse(read_file(path))), now = setup_of(manifest(comparison));
  for (const auto& [what, value] : before) now.emplace(what, "absent");
  std::vector<std::string> differences;
  for (const auto& [what, value] : now) {
    const std::string& old = before.emplace(what, "absent").first->second;
    if (old != value)
      differences.push_back(
          printable(format("%s was %s, and is now %s", what.c_str(), old.c_str(), value.c_str())));
  }
  return differences;
} catch (const Json::exception&) {
  throw no_manifest(path);
}

std::string valid_utf8(const std::string& text) { return Json::parse(dump(text, -1)); }

}  // namespace quorate::bench
