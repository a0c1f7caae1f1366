// The handler allocates nothing and takes no lock. All that it reads is prepared earlier and never freed.
#include "libs/io/log/crash_report.h"

#include <execinfo.h>
#include <fcntl.h>
#include <link.h>
#include <poll.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <atomic>
#include <charconv>
#include <chrono>
#include <csetjmp>
#include <csignal>
#include <cstdlib>
#include <span>

#include "libs/io/log/log.h"

namespace quorate::host {
namespace {

constexpr size_t kMaxFrames = 48;
constexpr unsigned kDeadlineSeconds = 5;

struct Signal {
  int number;
  const char* name;
  struct sigaction previous {};
};
Signal signals[] = {{SIGSEGV, "SIGSEGV"}, {SIGBUS, "SIGBUS"},   {SIGILL, "SIGILL"},
                    {SIGFPE, "SIGFPE"},   {SIGABRT, "SIGABRT"}, {SIGTRAP, "SIGTRAP"}};

// The executable or a shared library.
struct Module {
  enum Kind { kExecutable, kPlugin, kLibrary };

  bool contains(uintptr_t address) const { return address >= begin && address < end; }

  Kind kind = kLibrary;
  uintptr_t base = 0, begin = UINTPTR_MAX, end = 0;
  std::string file, plugin;
  const Module* next = nullptr;
};

std::atomic<const Module*> modules{nullptr};
const LogOptions* log_options = nullptr;
std::atomic<long> reporting_thread{0};
sigjmp_buf unwinder_failed;

const Module* module_at(uintptr_t address) {
  const Module* module = modules.load();
  while (module != nullptr && !module->contains(address)) module = module->next;
  return module;
}

void add_new_modules(const std::string& plugin, const void* address) {
  struct Owner {
    const std::string& plugin;
    uintptr_t address;
  } given{plugin, reinterpret_cast<uintptr_t>(address)};
  const auto add = [](dl_phdr_info* info, size_t, void* argument) {
    const Owner& owner = *static_cast<Owner*>(argument);
    const std::string_view path = info->dlpi_name;
    Module module{.base = info->dlpi_addr,
                  .file = std::string(path.substr(path.rfind('/') + 1)),
                  .plugin = owner.plugin,
                  .next = modules.load()};
    for (const auto& segment : std::span(info->dlpi_phdr, info->dlpi_phnum)) {
      if (segment.p_type != PT_LOAD) continue;
      module.begin = std::min(module.begin, module.base + segment.p_vaddr);
      module.end = std::max(module.end, module.base + segment.p_vaddr + segment.p_memsz);
    }
    if (module.contains(owner.address)) {
      module.kind = Module::kPlugin;
      module.file = "lib" + owner.plugin + ".so";
    } else if (path.empty()) {
      module.kind = Module::kExecutable;
      module.file = "quorate";
    }
    if (module_at(module.begin) == nullptr) modules.store(new Module(std::move(module)));
    return 0;
  };
  dl_iterate_phdr(add, &given);
}

// Where the thread was interrupted.
uintptr_t program_counter([[maybe_unused]] const ucontext_t& context) {
#if defined(__x86_64__)
  return static_cast<uintptr_t>(context.uc_mcontext.gregs[REG_RIP]);
#elif defined(__aarch64__)
  return context.uc_mcontext.pc;
#else
  return 0;
#endif
}

// Valid only at the first instruction of a function, as after a call through a bad pointer.
uintptr_t return_address([[maybe_unused]] const ucontext_t& context) {
#if defined(__x86_64__)
  // NOLINTNEXTLINE(performance-no-int-to-ptr)
  return *reinterpret_cast<const uintptr_t*>(context.uc_mcontext.gregs[REG_RSP]);
#elif defined(__aarch64__)
  return context.uc_mcontext.regs[30];
#else
  return 0;
#endif
}

// Innermost first, without the handler's frames. A damaged stack yields what could be read.
std::span<const uintptr_t> stack_of(const ucontext_t& context) {
  static std::array<void*, kMaxFrames> unwound;
  static std::array<uintptr_t, kMaxFrames> frames;
  frames[0] = program_counter(context);
  if (sigsetjmp(unwinder_failed, 1) == 0) {
    if (module_at(frames[0]) == nullptr) frames[1] = return_address(context);
    backtrace(unwound.data(), kMaxFrames);
  }
  size_t count = 0;
  for (void* frame : unwound) {
    const auto address = reinterpret_cast<uintptr_t>(frame);
    if (address != 0 && (count != 0 || address == frames[0])) frames[count++] = address;
  }
  return {frames.begin(), std::find(frames.begin() + 1, frames.end(), 0)};
}

// The host's terminate handlers, which the C++ runtime calls for an exception that nobody catches.
bool is_terminate_handler(std::span<const uintptr_t> frames) {
  return std::ranges::any_of(frames.first(std::min<size_t>(frames.size(), 4)), [](uintptr_t frame) {
    const Module* module = module_at(frame);
    return module != nullptr && module->file.starts_with("libstdc++");
  });
}

// A plugin that has only called the host, as a transport does for every request, is not named.
std::string_view plugin_of(std::span<const uintptr_t> frames) {
  std::string_view owner_of_library;
  for (; !frames.empty(); frames = frames.subspan(1)) {
    const Module* module = module_at(frames[0]);
    if (module == nullptr) continue;
    if (module->kind == Module::kPlugin) return module->plugin;
    if (module->kind == Module::kExecutable && !is_terminate_handler(frames)) break;
    if (owner_of_library.empty()) owner_of_library = module->plugin;
  }
  return owner_of_library;
}

class Line {
 public:
  Line& add(std::string_view text) {
    size_ += text.copy(bytes_.data() + size_, bytes_.size() - size_);
    return *this;
  }
  // Fit for a JSON string.
  Line& name(std::string_view text) {
    for (const char c : text.substr(0, 64))
      add(c < ' ' || c > '~' || c == '"' || c == '\\' ? "?" : std::string_view(&c, 1));
    return *this;
  }
  Line& number(uint64_t value, ptrdiff_t width, int base = 10) {
    char digits[20];
    char* end = std::to_chars(digits, std::end(digits), value, base).ptr;
    for (; width > end - digits; --width) add("0");
    return add({digits, end});
  }
  Line& timestamp() {
    namespace chrono = std::chrono;
    const auto now = chrono::floor<chrono::microseconds>(chrono::system_clock::now());
    const auto day = chrono::floor<chrono::days>(now);
    const chrono::year_month_day date(day);
    const chrono::hh_mm_ss time(now - day);
    number(static_cast<int>(date.year()), 4).add("-").number(static_cast<unsigned>(date.month()), 2).add("-");
    number(static_cast<unsigned>(date.day()), 2).add("T").number(time.hours().count(), 2).add(":");
    number(time.minutes().count(), 2).add(":").number(time.seconds().count(), 2).add(".");
    return number(time.subseconds().count(), 6).add("Z");
  }
  void write_to(int fd) const {
    pollfd ready{fd, POLLOUT, 0};
    if (fd >= 0 && poll(&ready, 1, 500) == 1) (void)!write(fd, bytes_.data(), size_);
  }

 private:
  std::array<char, 8192> bytes_{};
  size_t size_ = 0;
};

// `plugin` and `signal` may be empty.
void describe(std::string_view message, std::string_view plugin, std::string_view signal,
              std::span<const uintptr_t> frames, Line* line) {
  if (log_options->format == LogFormat::kConsole) {
    line->timestamp().add("\tfatal\thost/crash\t").add(message).add("\t{");
  } else {
    line->add(R"({"level":"fatal","ts":")").timestamp();
    line->add(R"(","caller":"host/crash","msg":")").add(message).add("\",");
  }
  if (!plugin.empty()) line->add(R"("plugin":")").name(plugin).add("\",");
  char thread[16] = {};
  prctl(PR_GET_NAME, thread);
  if (!signal.empty()) line->add(R"("signal":")").add(signal).add("\",");
  line->add(R"("thread":")").name(thread).add(R"(","stack":")");
  for (const uintptr_t& frame : frames) {
    if (&frame != frames.data()) line->add(" ");
    const Module* module = module_at(frame);
    if (module != nullptr) line->name(module->file).add("+");
    line->add("0x").number(frame - (module != nullptr ? module->base : 0), 1, 16);
  }
  line->add("\"}\n");
}

void write_to_log(const Line& line) {
  line.write_to(STDERR_FILENO);
  for (const std::string& output : log_options->outputs) {
    if (output == "stdout")
      line.write_to(STDOUT_FILENO);
    else if (output != "default" && output != "stderr")
      line.write_to(open(output.c_str(), O_WRONLY | O_APPEND | O_NONBLOCK | O_CLOEXEC));
  }
}

// Runs within exit(). A plugin's exit(0) would look like a regular stop, so nothing would restart the member.
void report_exit_by_plugin() {
  std::array<void*, kMaxFrames> unwound{};
  std::array<uintptr_t, kMaxFrames> addresses{};
  const int count = backtrace(unwound.data(), kMaxFrames);
  std::ranges::transform(unwound, addresses.begin(), [](void* p) { return reinterpret_cast<uintptr_t>(p); });
  const auto is_own = [](uintptr_t frame) {
    const Module* module = module_at(frame);
    return module != nullptr && module->kind == Module::kExecutable;
  };
  const auto end = addresses.begin() + count;
  const std::span<const uintptr_t> frames(
      std::find_if_not(std::find_if(addresses.begin(), end, is_own), end, is_own), end);
  const std::string_view plugin = plugin_of(frames);
  if (plugin.empty()) return;
  Line line;
  describe("a plugin called exit()", plugin, "", frames, &line);
  write_to_log(line);
  _exit(1);
}

void on_signal(int number, siginfo_t* info, void* context) {
  const long thread = syscall(SYS_gettid);
  if (long first = 0; !reporting_thread.compare_exchange_strong(first, thread)) {
    if (first == thread) siglongjmp(unwinder_failed, 1);
    sleep(kDeadlineSeconds);  // the first one ends the process
    return;
  }
  // The kernel drops a signal to PID 1 that has no handler, unless an instruction has caused it.
  const bool is_init = getpid() == 1;
  if (is_init) std::signal(SIGALRM, [](int) { _exit(128 + SIGALRM); });
  alarm(kDeadlineSeconds);  // the unwinder or a log's disk may hang
  const std::span<const uintptr_t> frames = stack_of(*static_cast<ucontext_t*>(context));
  sigset_t blocked;
  sigemptyset(&blocked);
  for (const Signal& signal : signals) sigaddset(&blocked, signal.number);
  pthread_sigmask(SIG_BLOCK, &blocked, nullptr);

  const bool is_from_outside = info->si_code <= 0 && info->si_pid != getpid();
  const std::string_view plugin = is_from_outside ? "" : plugin_of(frames);
  const char* message = is_from_outside  ? "another process sent a fatal signal"
                        : plugin.empty() ? "the member crashed"
                                         : "a plugin crashed";
  static Line line;
  describe(message, plugin, std::ranges::find(signals, number, &Signal::number)->name, frames, &line);
  write_to_log(line);
  alarm(0);
  for (const Signal& signal : signals) sigaction(signal.number, &signal.previous, nullptr);
  if (is_init && info->si_code <= 0) {
    if (info->si_pid == 1) __builtin_trap();  // its own abort(), which deserves a core
    _exit(128 + number);
  }
  raise(number);  // delivered when the handler returns, so the core shows the interrupted code
}

class SignalStack {
 public:
  SignalStack() {
    stack_t stack{};
    if (sigaltstack(nullptr, &stack) != 0 || (stack.ss_flags & SS_DISABLE) == 0) return;  // a sanitizer's
    memory_ = mmap(nullptr, kBytes, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS | MAP_STACK, -1, 0);
    stack = {.ss_sp = memory_, .ss_flags = 0, .ss_size = kBytes};
    if (memory_ != MAP_FAILED) sigaltstack(&stack, nullptr);
  }
  SignalStack(const SignalStack&) = delete;
  ~SignalStack() {
    const stack_t none{.ss_sp = nullptr, .ss_flags = SS_DISABLE, .ss_size = 0};
    if (memory_ != MAP_FAILED && sigaltstack(&none, nullptr) == 0) munmap(memory_, kBytes);
  }

 private:
  static constexpr size_t kBytes = 64 << 10;
  void* memory_ = MAP_FAILED;
};

}  // namespace

void report_crashes(const LogOptions& log) {
  log_options = new LogOptions(log);
  void* frame = nullptr;
  backtrace(&frame, 1);  // the first call loads the unwinder
  add_new_modules("", nullptr);
  std::at_quick_exit(report_exit_by_plugin);
  use_signal_stack();
  struct sigaction action {};
  action.sa_sigaction = on_signal;
  action.sa_flags = SA_SIGINFO | SA_ONSTACK | SA_NODEFER;
  for (Signal& signal : signals) sigaction(signal.number, &action, &signal.previous);
}

void add_plugin_to_crash_reports(const std::string& name, const void* address) {
  if (modules.load() == nullptr) return;
  add_new_modules(name, address);
  std::atexit(
      report_exit_by_plugin);  // each time, so that it runs before the destructors of the plugin's statics
}

void use_signal_stack() {
  if (modules.load() != nullptr) thread_local const SignalStack stack;
}

}  // namespace quorate::host
