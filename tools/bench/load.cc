#include "load.h"

#include <unistd.h>

#include <cstdio>

#include "json_output.h"
#include "workloads/workloads.h"

namespace quorate::bench {
namespace {

Target target_of(const Arguments& arguments) {
  Target target = target_options(arguments);
  target.tls = {arguments.text("cacert"), arguments.text("cert"), arguments.text("key"),
                arguments.on("insecure-skip-tls-verify")};
  if (target.tls.cert.empty() != target.tls.key.empty()) throw UsageError("--cert and --key belong together");
  const bool tls = !target.tls.cacert.empty() || !target.tls.cert.empty() || target.tls.skip_verify;
  for (const std::string& list :
       arguments.given("endpoints") ? arguments.all("endpoints") : std::vector{arguments.text("endpoints")})
    for (const std::string& endpoint : split(list, ',')) target.endpoints.emplace_back(endpoint, tls);
  if (target.endpoints.empty()) throw UsageError("--endpoints is empty");
  target.leader_only = arguments.on("target-leader");
  const std::string& user = arguments.text("user");
  const size_t colon = user.find(':');
  target.user = user.substr(0, colon);
  if (colon != std::string::npos) {
    target.password = user.substr(colon + 1);
  } else if (!user.empty()) {
    const char* password = getpass("Password: ");
    throw_if_interrupted();
    if (password == nullptr) throw Failure("cannot read the password; use --user=NAME:PASSWORD");
    target.password = password;
  }
  return target;
}

// In the layout of etcd's benchmark tool, which scripts parse.
void print_summary(const Histogram& latency, double seconds, double rate, int decimals) {
  printf("\nSummary:\n  Total:\t%.*f secs.\n", decimals, seconds);
  printf("  Slowest:\t%.*f secs.\n  Fastest:\t%.*f secs.\n", decimals, latency.max() / 1e9, decimals,
         latency.min() / 1e9);
  printf("  Average:\t%.*f secs.\n  Stddev:\t%.*f secs.\n", decimals, latency.mean() / 1e9, decimals,
         latency.stddev() / 1e9);
  printf("  Requests/sec:\t%.4f\n", rate);
  if (latency.count() == 0) return;

  double bounds[11];
  uint64_t counts[11], below = 0, largest = 1;
  for (int i = 0; i <= 10; ++i) {
    bounds[i] = latency.min() + (latency.max() - latency.min()) * i / 10;
    counts[i] = latency.count_up_to(bounds[i]) - below;
    below += counts[i];
    largest = std::max(largest, counts[i]);
  }
  printf("\nResponse time histogram:\n");
  for (int i = 0; i <= 10; ++i) {
    printf("  %.*f [%lu]\t|", decimals, bounds[i] / 1e9, counts[i]);
    for (uint64_t bar = counts[i] * 40 / largest; bar > 0; --bar) printf("∎");
    printf("\n");
  }
  printf("\nLatency distribution:\n");
  for (const double percent : {10.0, 25.0, 50.0, 75.0, 90.0, 95.0, 99.0, 99.9})
    printf("  %g%% in %.*f secs.\n", percent, decimals, latency.quantile(percent / 100) / 1e9);
}

void print_samples(const Result& result, uint64_t duration) {
  constexpr size_t kPerSecond = kSecond / Result::kInterval;
  printf("\nSample in one second:\nSECOND,MIN-LATENCY-MS,AVG-LATENCY-MS,MAX-LATENCY-MS,AVG-THROUGHPUT\n");
  // A run ends a moment after its duration. That moment belongs to the last second.
  for (size_t first = 0, end = 0; first < result.timeline.size(); first = end) {
    end = std::min(first + kPerSecond, result.timeline.size());
    if (duration != 0 && end * Result::kInterval >= duration) end = result.timeline.size();
    Result::Interval sum;
    for (size_t i = first; i < end; ++i) {
      const Result::Interval& part = result.timeline[i];
      sum = {sum.operations + part.operations, std::min(sum.min_latency, part.min_latency),
             std::max(sum.max_latency, part.max_latency), sum.total_latency + part.total_latency};
    }
    printf("%zu,%.3f,%.3f,%.3f,%lu\n", first / kPerSecond, std::min(sum.min_latency, sum.max_latency) / 1e6,
           sum.total_latency / 1e6 / std::max<uint64_t>(sum.operations, 1), sum.max_latency / 1e6,
           sum.operations);
  }
}

void print_text(const Result& result, const Arguments& arguments) {
  print_summary(result.latency, result.seconds, result.rate(), arguments.on("precise") ? 9 : 4);
  if (result.kinds.size() > 1) {
    printf("\n%-20s %10s %10s %10s %10s\n", "By operation:", "count", "p50 ms", "p99 ms", "max ms");
    for (const auto& [name, latency] : result.kinds) {
      if (latency.count() == 0) continue;
      printf("  %-18s %10lu %10.3f %10.3f %10.3f\n", name.c_str(), latency.count(),
             latency.quantile(0.5) / 1e6, latency.quantile(0.99) / 1e6, latency.max() / 1e6);
    }
  }
  printf("\nLongest stall, ms: %.3f\n", result.longest_stall / 1e6);
  for (const Figure& figure : result.figures)
    printf("%s: %.*f\n", figure.label.c_str(), figure.value == std::floor(figure.value) ? 0 : 3,
           figure.value);
  if (arguments.on("sample")) print_samples(result, shape_of(arguments).duration);
  printf("\nClient: %.1f µs of CPU per operation, busy %.0f %% of the time.\n",
         result.per_operation_us(result.client_cpu), 100 * result.client_busy);
  if (!result.errors.empty()) printf("\nError distribution:\n");
  for (const auto& [error, count] : result.errors) printf("  [%lu]\t%s\n", count, error.c_str());
}

void print_warnings(const std::vector<std::string>& warnings) {
  for (const std::string& warning : warnings) fprintf(stderr, "warning: %s\n", warning.c_str());
}

}  // namespace

Target target_options(const Arguments& arguments) {
  Target target;
  target.json = arguments.choice("protocol", "grpc", "json");
  if (arguments.duration("dial-timeout") != 0) target.dial_timeout = arguments.duration("dial-timeout");
  target.timeout = arguments.duration("timeout");
  if (target.timeout == 0) throw UsageError("--timeout must be more than 0");
  return target;
}

int run_load(const Arguments& arguments) {
  const bool json = arguments.choice("output", "text", "json");
  LoadShape shape = shape_of(arguments);
  shape.progress = arguments.command->name;
  const std::unique_ptr<Workload> workload = arguments.command->make_workload(arguments);
  Target target = target_of(arguments);
  const std::vector<std::string> early_warnings = check_endpoints(target);
  print_warnings(early_warnings);
  Session session(std::move(target));
  workload->preload(session, true);
  Result result;
  const auto print = [&] {
    const std::vector<std::string> warnings = result.warnings;
    result.warnings.insert(result.warnings.begin(), early_warnings.begin(), early_warnings.end());
    if (json)
      puts(result_json(arguments.command->name, result).c_str());
    else
      print_text(result, arguments);
    fflush(stdout);
    print_warnings(warnings);
  };
  try {
    result = run(session, *workload, shape, &result);
  } catch (...) {
    if (result.partial) print();
    throw;
  }
  print();
  return result.errors.empty() ? 0 : 1;
}

}  // namespace quorate::bench
