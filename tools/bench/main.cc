// quorate-bench: load for any server of etcd's v3 API, and comparisons of engines.
#include <sys/prctl.h>
#include <sys/resource.h>

#include <cstdio>

#include "compare/compare.h"
#include "compare/rounds.h"
#include "engine/command.h"
#include "growth/growth.h"
#include "load.h"
#include "workloads/workloads.h"

namespace quorate::bench {
namespace {

void print_help(const std::vector<Command>& commands, const Command* command) {
  if (command == nullptr) {
    printf("usage: quorate-bench [FLAGS] COMMAND [FLAGS]\n\nCommands:\n");
    for (const Command& entry : commands) printf("  %-17s %s\n", entry.name.c_str(), entry.summary.c_str());
    printf("\nFlags of the commands that load a running cluster:\n%s", describe(connection_flags()).c_str());
    printf(
        "\nEach of those but range writes to the cluster, and leaves its keys there.\n"
        "`quorate-bench COMMAND --help` lists a command's flags.\n"
        "The exit status is 1 after an error or a wrong answer, and 2 for wrong usage.\n");
    return;
  }
  printf("usage: quorate-bench %s [FLAGS]%s%s\n\n%s.\n\nFlags:\n%s", command->name.c_str(),
         command->operands.empty() ? "" : " ", command->operands.c_str(), command->summary.c_str(),
         describe(command->flags).c_str());
  if (command->make_workload)
    printf("\nFlags of the commands that load a running cluster:\n%s", describe(connection_flags()).c_str());
  else if (command->name == "compare")
    printf("\nWorkloads:\n%s", describe_named_workloads().c_str());
}

int run_command(const std::vector<std::string>& words, bool is_repeated = false) {
  if (!is_repeated && !words.empty() && words[0] == kEngineChild) return run_engine_child(words);
  std::vector<Command> commands = load_commands();
  commands.push_back(compare_command());
  commands.push_back(engine_command());
  commands.push_back(repeat_command());
  commands.push_back(growth_command());
  const Arguments arguments(words, commands, connection_flags());
  if (arguments.version) printf("quorate-bench %s\n", QUORATE_VERSION);
  if (arguments.help) print_help(commands, arguments.command);
  if (arguments.version || arguments.help) return 0;
  const std::string& name = arguments.command->name;
  if (is_repeated && name != "compare" && name != "engine")
    throw UsageError("the manifest is not of compare or engine");
  if (name == "repeat") {
    const std::vector<std::string> again = words_to_repeat(arguments);
    if (!arguments.on("print")) return run_command(again, true);
    for (const std::string& word : again) puts(printable(word).c_str());
    return 0;
  }

  install_signal_handlers();
  prctl(PR_SET_TIMERSLACK, 1);  // an open loop wakes up within microseconds
  if (rlimit files{}; getrlimit(RLIMIT_NOFILE, &files) == 0) {
    files.rlim_cur = files.rlim_max;
    setrlimit(RLIMIT_NOFILE, &files);
  }
  if (name == "engine") return run_engines(arguments, words);
  if (name == "growth") return run_growth(arguments);
  return arguments.command->make_workload ? run_load(arguments) : run_compare(arguments, words);
}

}  // namespace
}  // namespace quorate::bench

int main(int argc, char** argv) {
  namespace bench = quorate::bench;
  try {
    const int status = bench::run_command({argv + 1, argv + argc});
    if (fflush(stdout) != 0 || ferror(stdout) != 0) throw bench::Failure("cannot write to standard output");
    return status;
  } catch (const bench::UsageError& error) {
    fprintf(stderr, "quorate-bench: %s (see --help)\n", error.what());
    return 2;
  } catch (const bench::Interrupted& interrupted) {
    fprintf(stderr, "\nquorate-bench: interrupted\n");
    return 128 + interrupted.signal;
  } catch (const std::exception& error) {
    fprintf(stderr, "quorate-bench: %s\n", error.what());
    return 1;
  }
}
