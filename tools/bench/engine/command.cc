#include "engine/command.h"

#include "compare/rounds.h"
#include "compare/servers.h"
#include "engine/loads.h"
#include "json_output.h"

namespace quorate::bench {
namespace {

constexpr std::string_view kSampleLine = "\nsample: ";

void measure_in_child(const Server& server, const std::string& command, const std::string& scratch,
                      uint64_t timeout_ns, Sample& sample) {
  const ScratchDirectory data(scratch);
  std::vector<std::string> argv = split(command, ' ');
  argv.insert(argv.begin(), {server.binary, kEngineChild});
  argv.insert(argv.end(), {"--", data.path()});
  argv.insert(argv.end(), server.engine.begin(), server.engine.end());
  const std::string output = output_of(argv, scratch, timeout_ns);
  const size_t at = output.rfind(kSampleLine), begin = at + kSampleLine.size();
  if (at == output.npos) throw Failure("the plugin ended the process");
  read_sample(output.substr(begin, output.find('\n', begin) - begin), sample);
}

}  // namespace

Command engine_command() {
  std::string names;
  for (const NamedWorkload& load : engine_loads()) names.append(names.empty() ? "" : ",").append(load.name);
  Flags flags = engine_load_flags();
  flags.push_back({"workloads", Flag::kText, names, "The loads; all but appenddelete are db_bench's"});
  flags.push_back({"timeout", Flag::kDuration, "1h", "A run that takes longer fails"});
  return {"engine", "", "Run db_bench's loads on storage plugins without a server, and write a report",
          0,        0,  with_round_flags(flags),
          {}};
}

int run_engines(const Arguments& arguments, const std::vector<std::string>& command_line) {
  const uint64_t batch = puts_per_batch(arguments);
  if (batch > (1 << 30) / (64 + arguments.number("val-size")))
    throw UsageError("a batch would exceed 1 GiB; lower --batch");
  Comparison comparison;
  for (const std::string& name : split(arguments.text("workloads"), ',')) {
    const auto load = std::ranges::find(engine_loads(), name, &NamedWorkload::name);
    if (load == engine_loads().end()) throw UsageError(format("unknown workload '%s'", name.c_str()));
    std::string& command = comparison.workloads.emplace_back(*load).command = name;
    for (const Flag& flag : engine_load_flags()) {
      const uint64_t value = flag.name == "batch" ? batch : arguments.number(flag.name);
      command += format(" --%s=%lu", flag.name.c_str(), value);
    }
  }
  if (comparison.workloads.empty()) throw UsageError("--workloads is empty");
  const ScratchDirectory scratch(arguments.text("work-dir"));
  comparison.servers = engines_of(arguments, scratch.path());
  Rounds rounds(comparison, arguments, command_line, scratch.path());
  const uint64_t timeout_ns = arguments.duration("timeout");
  for (Server& server : comparison.servers) {  // so that a wrong option is found at once
    Sample trial{};
    measure_in_child(server, "fillseq --keys=1", scratch.path(), timeout_ns, trial);
    server.version = trial.engine;
  }
  rounds.print_warnings();
  rounds.run([&](Sample& sample) {
    const std::string seed = format(" --seed=%lu", arguments.number("seed") + sample.round);
    measure_in_child(comparison.servers[sample.server], comparison.workloads[sample.workload].command + seed,
                     scratch.path(), timeout_ns, sample);
  });
  return rounds.report();
}

int run_engine_child(const std::vector<std::string>& words) {
  const std::vector<Command> commands = {
      {kEngineChild, "LOAD DIRECTORY LIBRARY", "", 3, SIZE_MAX, engine_load_flags(), {}}};
  const Arguments arguments(words, commands, {});
  if (arguments.operands.empty()) throw UsageError("use the command engine");
  try {
    puts((std::string(kSampleLine) + sample_json(measure_engine(arguments))).c_str());
    return 0;
  } catch (const Failure& failure) {
    fprintf(stderr, "%s\n", failure.what());
    std::_Exit(1);  // the store is open, and its threads would outlive the plugin's statics
  }
}

}  // namespace quorate::bench
