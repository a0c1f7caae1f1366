#include "tools/ctl/bundle/command.h"

#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <cstring>
#include <ctime>

#include "tools/ctl/bundle/contents.h"
#include "tools/ctl/private_files.h"
#include "tools/ctl/terminal.h"

namespace quorate::ctl::bundle {
namespace {

using namespace std::chrono_literals;

constexpr char kAdvice[] = "name another file";

std::chrono::nanoseconds duration_of(const Arguments& arguments, const std::string& flag) {
  const std::chrono::nanoseconds duration = arguments.duration(flag);
  if (duration < 1ms || duration > 1h) throw Failure(kBadArguments, "--" + flag + " must be from 1ms to 1h");
  return duration;
}

std::string default_name() {
  std::string time = utc_time(std::time(nullptr));
  std::erase_if(time, [](char c) { return c == '-' || c == ':'; });
  return "quorate-support-" + time + ".zip";
}

// Before the wait, so that a slip costs no time.
void check_target(const std::string& file) {
  if (file.empty()) throw Failure(kBadArguments, "FILE is empty; name a file, or leave it out");
  if (file == "-") {
    if (isatty(STDOUT_FILENO) != 0)
      throw Failure(kBadArguments, "the archive is binary; redirect the output, or name a file");
    return;
  }
  struct stat existing {};
  if (lstat(file.c_str(), &existing) == 0) throw Failure(kError, go_quote(file) + " exists; " + kAdvice);
  if (errno != ENOENT || access(std::filesystem::absolute(file).parent_path().c_str(), W_OK | X_OK) != 0) {
    const std::string cause = strerror(errno);
    throw Failure(kError, "cannot write " + go_quote(file) + ": " + cause + "; " + kAdvice);
  }
}

int run(const Arguments& arguments) {
  const std::chrono::nanoseconds interval = duration_of(arguments, "interval");
  const std::chrono::nanoseconds limit = interval + kAllTimeouts * duration_of(arguments, "command-timeout");
  const std::string file = arguments.operands.empty() ? default_name() : arguments.operands[0];
  check_target(file);
  const Context context(arguments);
  print_error("Collecting for " + format_duration(interval) + ", and for at most " + format_duration(limit) +
              " if members do not respond.\n");
  Redactor redactor(arguments.boolean("with-names"));
  const Facts facts = collect(context, interval, &redactor);
  const std::string archive = make_zip(files_of(facts));
  for (const std::string& gap : facts.missing) print_error("Not collected: " + status::printable(gap) + "\n");
  if (file == "-") {
    print(archive);
  } else {
    create_private_file(std::filesystem::absolute(file), archive, kAdvice);
    print("Wrote " + status::printable(file) + ". Read its summary.txt before you share it.\n");
  }
  if (!facts.cluster) throw Failure(kError, "no endpoint responded, so the bundle only says why");
  return 0;
}

}  // namespace

// clang-format off
Command command() {
  using enum FlagType;
  return {"support-bundle", "[FILE]", 0, 1, "Write an archive with the facts for a bug report",
    "Collects the status, each member's metrics at the start and the end of --interval, and the load report. FILE is "
    "a new zip archive, by default quorate-support-TIME.zip; - is standard output. It needs no quorum and no role, "
    "and lists what it could not get. It ends within --interval plus six times --command-timeout.\n\n"
    "The archive holds no value, password, token or private key. Callers and prefixes are replaced by numbers. "
    "Members' names and addresses stay.",
    "quoratectl support-bundle\n"
    "quoratectl support-bundle --interval=1m --with-names incident.zip",
    {{"interval", kDuration, "10s", "Time between the two readings of the metrics"},
     {"with-names", kBool, "", "Keep the names of callers and prefixes"}}, run};
}
// clang-format on

}  // namespace quorate::ctl::bundle
