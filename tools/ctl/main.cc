// quoratectl: picks the command table of the API version, and runs the command.
#include <fcntl.h>

#include <cerrno>
#include <cstdlib>

#include "tools/ctl/commands.h"
#include "tools/ctl/help.h"
#include "tools/ctl/terminal.h"
#include "tools/ctl/text.h"
#include "tools/ctl/v2/commands.h"

namespace quorate::ctl {
namespace {

const Program& chosen_program() {
  const char* variable = getenv("ETCDCTL_API");
  const std::string api = variable != nullptr ? variable : "";
  if (api.empty() || api == "3") return v3_program();
  if (api == "2") return v2::program();
  throw Failure(kError, "ETCDCTL_API cannot be " + go_quote(api) + "; choose 2 or 3");
}

int run(std::vector<std::string> words) {
  const std::string first = words.empty() ? "" : words[0];
  // For scripts/package.
  if (first == "__man") {
    print(man_page({&v3_program(), &v2::program()}, QUORATE_VERSION));
    return 0;
  }
  const Program& program = chosen_program();
  // For the completion scripts. A failure tells them to offer file names.
  if (first == "__complete") {
    const Completions completions = complete(program, {words.begin() + 1, words.end()});
    for (const std::string& word : completions.words) print(word + "\n");
    return completions.files ? 1 : 0;
  }
  // The parser takes these too, but not with the operands that `version` ignores.
  if (first == "--version" || (first == "-v" && &program != &v3_program())) words[0] = "version";
  return run_program(program, words);
}

}  // namespace
}  // namespace quorate::ctl

int main(int argc, char** argv) {
  // A closed standard descriptor would be given to the next socket or file, which would then get our output.
  for (int fd = 0; fd <= 2; ++fd) {
    if (fcntl(fd, F_GETFD) == -1 && errno == EBADF) (void)!open("/dev/null", O_RDWR);
  }
  quorate::ctl::end_on_signals();
  try {
    return quorate::ctl::run({argv + (argc > 0 ? 1 : 0), argv + argc});
  } catch (const std::exception& error) {
    quorate::ctl::print_error("Error: " + std::string(error.what()) + "\n");
    return 1;
  }
}
