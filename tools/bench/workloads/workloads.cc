#include "workloads/workloads.h"

namespace quorate::bench {

std::vector<Command> load_commands() {
  std::vector<Command> commands = kv_commands();
  commands.push_back(kubernetes_command());
  for (const auto& group : {watch_commands(), lease_commands()})
    commands.insert(commands.end(), group.begin(), group.end());
  return commands;
}

const Flags& connection_flags() {
  static const Flags flags = {
      {"endpoints", Flag::kText, "127.0.0.1:2379", "Servers, separated by commas: HOST:PORT or URLs"},
      {"conns", Flag::kPositive, "1", "Connections, spread over the endpoints"},
      {"clients", Flag::kPositive, "1",
       "Clients, spread over the connections; each has one request in flight"},
      {"target-leader", Flag::kSwitch, "false", "Send the load to the leader only"},
      {"protocol", Flag::kText, "grpc",
       "grpc, or json: the /v3 gateway over HTTP/1.1, a connection per client"},
      {"cacert", Flag::kText, "", "Verify servers with these CA certificates"},
      {"cert", Flag::kText, "", "Client certificate"},
      {"key", Flag::kText, "", "Private key for --cert"},
      {"insecure-skip-tls-verify", Flag::kSwitch, "false", "Use TLS without verifying servers"},
      {"user", Flag::kText, "", "NAME:PASSWORD, or NAME to be asked for the password"},
      {"dial-timeout", Flag::kDuration, "5s", "Time allowed for connecting"},
      {"timeout", Flag::kDuration, "30s", "Give up after this long without any response"},
      {"seed", Flag::kCount, "1", "Seed of the keys, values and mixes"},
      {"output", Flag::kText, "text", "Format of the results: text or json"},
      {"precise", Flag::kSwitch, "false", "Print seconds with nine decimals"},
      {"sample", Flag::kSwitch, "false", "Also print throughput and latency for every second"},
  };
  return flags;
}

Flags with_pace(Flags flags) {
  flags.insert(flags.end(),
               {{"total", Flag::kPositive, "10000", "Operations"},
                {"duration", Flag::kDuration, "0", "Measure for this long, instead of the default --total"},
                {"warmup", Flag::kDuration, "0", "With --duration: run this long before measuring"},
                {"rate", Flag::kCount, "0",
                 "Open loop: operations per second, with latency counted from when each was due"}});
  return flags;
}

Flags with_compaction(Flags flags) {
  flags.insert(flags.end(),
               {{"compact-interval", Flag::kDuration, "0", "Compact the history of ALL keys this often"},
                {"compact-every", Flag::kCount, "0", "Compact it after every so many operations"},
                {"compact-index-delta", Flag::kCount, "1000", "Revisions that a compaction keeps"}});
  return flags;
}

Flag key_size_flag(const char* fallback) {
  return {"key-size", Flag::kSize, fallback, "Size of a key, without its prefix"};
}

Flag value_size_flag(const char* fallback) { return {"val-size", Flag::kSize, fallback, "Size of a value"}; }

Flag prefix_flag(const std::string& command) {
  return {"prefix", Flag::kText, format("/quorate-bench/%s/", command.c_str()), "Start of every key"};
}

LoadShape shape_of(const Arguments& arguments) {
  LoadShape shape;
  shape.connections = arguments.number("conns");
  shape.clients = arguments.number("clients");
  if (shape.clients > 1'000'000 || shape.connections > 1'000'000)
    throw UsageError("--clients and --conns must be at most 1000000");
  if (!arguments.has("duration")) return shape;
  shape.duration = arguments.duration("duration");
  shape.warmup = arguments.duration("warmup");
  // The watch commands have their own names for these two.
  const std::string total = arguments.has("put-total") ? "put-total" : "total";
  shape.rate = arguments.number(arguments.has("put-rate") ? "put-rate" : "rate");
  if (shape.duration == 0 || arguments.given(total)) shape.total = arguments.number(total);
  if (shape.warmup != 0 && shape.total != 0)
    throw UsageError(format("--warmup needs --duration, and excludes --%s", total.c_str()));
  if (arguments.has("compact-interval")) {
    shape.compact_interval = arguments.duration("compact-interval");
    shape.compact_every = arguments.number("compact-every");
    shape.compact_keep = arguments.number("compact-index-delta");
  }
  return shape;
}

}  // namespace quorate::bench
