#include "libs/loader/loader_trial.h"

#include <dlfcn.h>
#include <signal.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cerrno>
#include <cstring>
#include <string_view>

#include "libs/loader/loader_file.h"

namespace quorate::host {
namespace {

using plugin::Status;

constexpr size_t kMostWords = 200;  // of what it wrote

class SilentLog final : public plugin::Counted<plugin::Log> {
 public:
  bool enabled(plugin::LogLevel) noexcept override { return false; }
  void write(plugin::LogLevel, plugin::ByteView, plugin::ByteView) noexcept override {}
};

// The host's log may be in the hands of a thread that the child does not have.
class TrialServices final : public plugin::Counted<plugin::HostServices> {
 public:
  explicit TrialServices(plugin::HostServices* host) : host_(host) {}
  void* query(const char* id) noexcept override {
    if (std::string_view(id) == plugin::Log::kId) return static_cast<plugin::Log*>(&log_);
    return host_->query(id);
  }

 private:
  plugin::HostServices* host_;
  SilentLog log_;
};

// No core file, no words on the log's own outputs, no end that waits for ever, no handler of the parent's.
void prepare_child(int output, unsigned seconds) {
  prctl(PR_SET_PDEATHSIG, SIGKILL);
  const rlimit none{1, 1};  // 0 would still call a program that collects core files
  setrlimit(RLIMIT_CORE, &none);
  dup2(output, STDOUT_FILENO);
  dup2(output, STDERR_FILENO);
  for (int signal : {SIGABRT, SIGALRM, SIGBUS, SIGFPE, SIGILL, SIGSEGV, SIGSYS, SIGTRAP, SIGTERM, SIGINT})
    ::signal(signal, SIG_DFL);
  sigset_t all;
  sigfillset(&all);
  sigprocmask(SIG_UNBLOCK, &all, nullptr);
  alarm(seconds);
}

// As the loader does it, but for what it would refuse. The functions are called through types without
// noexcept: the loader says what escapes.
void load_and_create(const char* file, plugin::HostServices* host, plugin::View<plugin::Option> options) {
  void* library = dlopen(file, RTLD_NOW | RTLD_LOCAL);
  if (library == nullptr) return;
  const auto* descriptor = static_cast<const plugin::Descriptor*>(dlsym(library, plugin::kSymbol));
  if (descriptor == nullptr || descriptor->create == nullptr) return;
  Status (*check)(plugin::View<plugin::Option>) = descriptor->check_options;
  Status (*create)(plugin::HostServices*, plugin::View<plugin::Option>, plugin::Object**) =
      descriptor->create;
  try {
    plugin::Object* made = nullptr;
    if (check == nullptr || check(options).ok()) (void)create(host, options, &made);
  } catch (...) {
  }
}

// The first line, fit for a log.
std::string words_of(int output) {
  char text[kMostWords];
  const ssize_t size = pread(output, text, sizeof text, 0);
  std::string line;
  for (ssize_t i = 0; i < size && text[i] != '\n'; ++i)
    line += text[i] >= 0x20 && text[i] < 0x7f ? text[i] : '?';
  return line.empty() ? "" : ": " + line;
}

// Set by the child once it is through: a plugin may end its process as if all were well.
class Finish {
 public:
  Finish() : at_(mmap(nullptr, 1, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0)) {}
  ~Finish() {
    if (at_ != MAP_FAILED) munmap(at_, 1);
  }
  Finish(const Finish&) = delete;
  Finish& operator=(const Finish&) = delete;
  void set() {
    if (at_ != MAP_FAILED) *static_cast<volatile char*>(at_) = 1;
  }
  bool is_set() const { return at_ == MAP_FAILED || *static_cast<volatile char*>(at_) != 0; }

 private:
  void* const at_;
};

std::string describe_end(int status, int output, unsigned seconds) {
  if (WIFEXITED(status)) return "exit code " + std::to_string(WEXITSTATUS(status)) + words_of(output);
  const int signal = WTERMSIG(status);
  if (signal == SIGALRM) return "it takes more than " + std::to_string(seconds) + " seconds";
  return "signal " + std::to_string(signal) + " (" + strsignal(signal) + ")" + words_of(output);
}

}  // namespace

std::string try_to_load(const std::string& file, plugin::HostServices* host,
                        plugin::View<plugin::Option> options, unsigned seconds) {
  const OpenFile output(memfd_create("trial", MFD_CLOEXEC));
  Finish through;
  // Whoever started us may have had us ignore the ends of children, which then leave no status.
  struct sigaction before {
  }, usual{};
  usual.sa_handler = SIG_DFL;
  sigaction(SIGCHLD, &usual, &before);
  std::string end;
  const pid_t child = fork();
  if (child == 0) {
    prepare_child(output.get(), seconds);
    TrialServices services(host);
    load_and_create(file.c_str(), host == nullptr ? nullptr : &services, options);
    through.set();
    _exit(0);  // without the destructors of either
  }
  if (child > 0) {  // without a process there is no trial, and loading it may still go well
    int status = 0;
    pid_t waited;
    do waited = waitpid(child, &status, 0);
    while (waited < 0 && errno == EINTR);
    const bool is_well = WIFEXITED(status) && WEXITSTATUS(status) == 0 && through.is_set();
    if (waited == child && !is_well) end = describe_end(status, output.get(), seconds);
  }
  sigaction(SIGCHLD, &before, nullptr);
  return end;
}

}  // namespace quorate::host
