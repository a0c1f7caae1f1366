#include "compare/rounds.h"

#include <unistd.h>

#include <filesystem>

#include "compare/machine.h"
#include "compare/servers.h"
#include "json_output.h"
#include "report/plots.h"
#include "report/tables.h"

namespace quorate::bench {
namespace {

namespace fs = std::filesystem;

// Refuses a directory with contents, so that no file is overwritten.
std::string results_directory(const Arguments& arguments) {
  std::string path =
      arguments.given("out") ? arguments.text("out") : time_text("quorate-bench-%Y%m%d-%H%M%S");
  std::error_code error;
  if (fs::is_directory(path, error) && !fs::is_empty(path, error) && !error)
    throw UsageError(format("%s is not empty; give --out a new directory", path.c_str()));
  return path;
}

void create_results_directory(const std::string& path) {
  std::error_code error;
  fs::create_directories(path, error);
  if (error || access(path.c_str(), W_OK) != 0)
    throw Failure(format("cannot write to the directory '%s'; check --out", path.c_str()));
}

// A path in `folder`, without an extension, that is not among `used`.
std::string new_stem(const std::string& folder, const std::string& name, std::set<std::string>* used) {
  create_results_directory(folder);
  std::string stem = folder + "/";
  for (const unsigned char c : name.substr(0, 100)) stem += isalnum(c) != 0 ? static_cast<char>(c) : '-';
  return used->insert(stem).second ? stem : *used->insert(format("%s_%zu", stem.c_str(), used->size())).first;
}

}  // namespace

Flags with_round_flags(Flags flags) {
  flags.insert(
      flags.begin(),
      {{"engines", Flag::kRepeated, "",
        "Engines, separated by commas, each NAME or FILE.so, with any :OPTION=VALUE; by default all durable "
        "ones"},
       {"rounds", Flag::kPositive, "3", "How often each workload runs on each server"},
       {"work-dir", Flag::kText, "/var/tmp", "The servers' data goes into a temporary directory in it"},
       {"out", Flag::kText, "",
        "A new or empty directory for the results; by default quorate-bench-DATE-TIME"},
       {"against", Flag::kText, "",
        "The manifest.json of an earlier run: names what differs in the set-up"}});
  return flags;
}

Rounds::Rounds(Comparison& comparison, const Arguments& arguments,
               const std::vector<std::string>& command_line, const std::string& scratch)
    : comparison_(comparison), arguments_(arguments), out_(results_directory(arguments)) {
  comparison.rounds = arguments.number("rounds");
  if (comparison.rounds > 10000) throw UsageError("--rounds must be at most 10000");
  comparison.arguments = command_line;
  describe_environment(comparison, command_line, scratch);
  comparison.environment.emplace_back("quorate_bench_sha256", sha256_of_file("/proc/self/exe"));
}

void Rounds::print_warnings() {
  if (arguments_.given("against")) {
    comparison_.differences = differences_from(arguments_.text("against"), comparison_);
    if (comparison_.differences.empty()) fprintf(stderr, "the set-up is that of the earlier run\n");
  }
  for (const std::string& warning : comparison_.warnings_and_differences())
    fprintf(stderr, "warning: %s\n", warning.c_str());
}

void Rounds::run(const std::function<void(Sample&)>& measure) try {
  create_results_directory(out_);
  const size_t servers = comparison_.servers.size(), workloads = comparison_.workloads.size();
  const size_t total = comparison_.rounds * workloads * servers;
  for (size_t i = 0; i < total; ++i) {
    Sample sample{i / servers % workloads, i % servers, i / servers / workloads};
    // Every other round runs backwards, which cancels a steady drift of the machine's speed.
    if (sample.round % 2 == 1) sample.server = servers - 1 - sample.server;
    fprintf(stderr, "[%zu/%zu] round %zu, %s, %s\n", i + 1, total, sample.round + 1,
            comparison_.workloads[sample.workload].name.c_str(),
            comparison_.servers[sample.server].name.c_str());
    try {
      measure(sample);
      require_unchanged(comparison_.servers[sample.server]);
    } catch (const Failure& failure) {
      // It may quote a server's log, and that may quote a key.
      sample.error =
          arguments_.given("from-snapshot") ? "failed; the cause was printed on stderr" : failure.what();
      fprintf(stderr, "error: %s\n", failure.what());
      status_ = 1;
    }
    comparison_.samples.push_back(std::move(sample));
  }
} catch (const Interrupted& interrupted) {
  status_ = 128 + interrupted.signal;
  comparison_.warnings.emplace_back("the comparison was interrupted, so some runs are missing");
  fprintf(stderr, "\nwarning: %s\n", comparison_.warnings.back().c_str());
}

int Rounds::report() const {
  printf("\n%s", comparison_.text().c_str());
  write_file(out_ + "/results.csv", comparison_.csv());
  write_file(out_ + "/manifest.json", manifest_json(comparison_));
  write_file(out_ + "/timeline.csv", comparison_.timeline_csv());
  write_file(out_ + "/report.html", report_html(comparison_));
  std::set<std::string> used;
  for (const Plot& plot : plots_of(comparison_))
    write_file(new_stem(out_ + "/plots", plot.id, &used) + ".svg", to_svg(plot));
  for (const auto& [name, table, warnings] : tables_of(comparison_)) {
    const std::string stem = new_stem(out_ + "/tables", name, &used);
    write_file(stem + ".md", to_markdown(table, warnings));
    write_file(stem + ".tex", to_latex(table, warnings));
  }
  printf(
      "\nWrote report.html, results.csv and manifest.json to %s\nBeside them are timeline.csv, plots/ and "
      "tables/.\n",
      out_.c_str());
  return status_;
}

Command repeat_command() {
  Flags flags = with_round_flags({{"print", Flag::kSwitch, "false", "Only print the arguments"}});
  std::erase_if(flags, [](const Flag& flag) { return flag.name == "engines" || flag.name == "against"; });
  for (Flag& flag : flags) flag.fallback.clear();  // those of the manifest
  return {"repeat", "MANIFEST", "Run the programs of a manifest.json again, and name what differs", 1, 1,
          flags,    {}};
}

std::vector<std::string> words_to_repeat(const Arguments& repeat) {
  std::vector<std::string> words = arguments_of_manifest(repeat.operands[0]);
  for (const char* name : {"rounds", "work-dir"})
    if (repeat.given(name)) words.push_back(format("--%s=%s", name, repeat.text(name).c_str()));
  words.insert(words.end(), {"--against=" + repeat.operands[0], "--out=" + results_directory(repeat)});
  return words;
}

}  // namespace quorate::bench
