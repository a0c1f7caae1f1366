#include "tools/check/storage/victim.h"

#include <signal.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cstring>

#include "tools/check/suite.h"

namespace quorate::check {

Progress& new_progress() {
  void* shared = mmap(nullptr, sizeof(Progress), PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
  require(shared != MAP_FAILED, "the checker is out of memory");
  return *new (shared) Progress;
}

void run_victim(const std::function<void()>& body) {
  const pid_t child = fork();
  require(child >= 0, "the checker cannot start a process");
  if (child == 0) {
    prctl(PR_SET_PDEATHSIG, SIGKILL);
    body();
    die();
  }
  int status = 0;
  waitpid(child, &status, 0);
  // If the child has failed the check, its reason counts.
  require(WIFSIGNALED(status), "the plugin ended the process");
  require(WTERMSIG(status) == SIGKILL, std::string("the plugin crashed: ") + strsignal(WTERMSIG(status)));
}

void die() {
  kill(getpid(), SIGKILL);
  for (;;) pause();
}

}  // namespace quorate::check
