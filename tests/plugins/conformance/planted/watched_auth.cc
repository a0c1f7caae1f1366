// An auth plugin whose option `trait` selects a fault of a kind that the checker watches for, or a sound
// habit that looks similar. watch_test.cc says which is which.
#include <fcntl.h>
#include <quorate/plugin/auth_channel.h>
#include <quorate/plugin/auth_lifecycle.h>
#include <quorate/plugin/auth_revocation.h>
#include <quorate/plugin/base64.h>
#include <quorate/plugin/options.h>
#include <sys/eventfd.h>
#include <sys/wait.h>
#include <unistd.h>

#include <condition_variable>
#include <fstream>
#include <future>
#include <list>
#include <optional>
#include <set>
#include <thread>

namespace {

using namespace quorate::plugin;  // NOLINT(google-build-using-namespace)
using std::chrono::milliseconds;

std::string text(ByteView view) { return {view.chars(), view.size}; }
ByteView bytes(std::string_view view) { return {view.data(), view.size()}; }

std::string each_byte_as(const char* format, const std::string& secret) {
  std::string out;
  for (const unsigned char byte : secret) {
    char digits[8];
    out.append(digits, std::snprintf(digits, sizeof digits, format, byte));
  }
  return out;
}

void run_program() {
  const pid_t child = fork();
  if (child == 0) _exit(open("/dev/null", O_RDONLY) < 0);
  waitpid(child, nullptr, 0);
}

void drain_pipe() {
  int ends[2];
  if (pipe(ends) != 0) return;
  if (char byte = 0; write(ends[1], &byte, 1) == 1) (void)!read(ends[0], &byte, 1);
  close(ends[0]);
  close(ends[1]);
}

// Its threads take turns, and free what the caller has allocated.
class Pool {
 public:
  Pool() {
    for (size_t i = 0; i < kThreads; ++i)
      threads_.emplace_back([this, i](const std::stop_token& stop) { work(i, stop); });
  }

  void respond(std::string token, Completion* completion) {
    const std::lock_guard lock(mutex_);
    jobs_.push_back({std::move(token), Ref<Completion>::share(completion)});
    ready_.notify_all();
  }

 private:
  static constexpr size_t kThreads = 8;
  struct Job {
    std::string token;
    Ref<Completion> completion;
  };

  void work(size_t number, const std::stop_token& stop) {
    std::unique_lock lock(mutex_);
    while (ready_.wait(lock, stop, [&] { return !jobs_.empty() && completed_ % kThreads == number; })) {
      usleep(10);
      jobs_.front().completion->reject(Status(Code::kNotFound));
      jobs_.pop_front();
      ++completed_;
      ready_.notify_all();
    }
  }

  std::mutex mutex_;
  std::condition_variable_any ready_;
  std::list<Job> jobs_;
  size_t completed_ = 0;
  std::vector<std::jthread> threads_;
};

struct Watched final : Counted<Object>,
                       AuthSetup,
                       PasswordVerifier,
                       TokenVerifier,
                       Authorizer,
                       AuthReload,
                       AuthCounters,
                       PolicyVersion,
                       Certificates {
  ~Watched() override {
    if (wakeup >= 0) close(wakeup);
  }

  template <typename... Interfaces>
  void* one_of(std::string_view id) {
    void* found = nullptr;
    ((found = id == Interfaces::kId ? static_cast<Interfaces*>(this) : found), ...);
    return found;
  }
  void* query(const char* id) noexcept override {
    return one_of<AuthSetup, PasswordVerifier, TokenVerifier, Authorizer, AuthReload, AuthCounters,
                  PolicyVersion, Certificates>(id);
  }

  bool has(std::string_view wanted) const { return trait == wanted; }
  void log_line(const std::string& line) const { log->write(LogLevel::kDebug, bytes(line), {}); }
  Status read_key() const {
    FileStat stat;
    return files->stat(key.path.c_str(), &stat);
  }
  std::unique_lock<std::mutex> lock_if(std::string_view wanted) {
    return has(wanted) ? std::unique_lock(mutex) : std::unique_lock<std::mutex>();
  }

  Status load() noexcept override {
    if (std::string value; has("logs-its-key") && key.read(files, &value).ok()) log_line("key " + value);
    log_line("reading " + key.path);
    if (has("answers-from-a-pool")) pool.emplace();
    if (has("wakes-a-thread")) wakeup = eventfd(0, 0);
    if (trait.starts_with("refreshes"))
      refresher = std::jthread([this](const std::stop_token& stop) {
        while (!stop.stop_requested()) refresh();
      });
    return {};
  }

  void refresh() {
    std::this_thread::sleep_for(milliseconds(100));
    const auto lock = lock_if("refreshes-under-lock");
    const std::ifstream file(key.path);
  }

  Status reload() noexcept override {
    if (has("version-follows-attempts")) ++version;
    if (const auto lock = lock_if("reloads-under-lock"); !read_key().ok()) return Status(Code::kIo, "no key");
    const std::lock_guard lock(mutex);
    if (has("computes-under-lock") && reloads == 0)
      for (const std::clock_t end = std::clock() + CLOCKS_PER_SEC / 5; std::clock() < end;) continue;
    if (has("reload-resets-counter")) refusals = 0;
    if (has("reload-doubles-counter")) refusals += refusals;
    if (has("keeps-old-policies")) kept.emplace_back(100'000, 'p');
    if (has("keeps-recent-reloads") && kept.size() < 2000) kept.emplace_back(300, 'r');
    ++version, ++reloads;
    return {};
  }

  void verify_password(ByteView name, ByteView password, Completion* completion) noexcept override {
    if (const auto lock = lock_if("logs-in-under-lock")) usleep(10);
    std::string why = "no such user ";
    if (has("error-has-basic-auth")) append_base64(text(name) + ":" + text(password), &why);
    if (has("logs-url")) log_line("/login?p=" + each_byte_as("%%%02X", text(password)));
    if (has("logs-decimals")) log_line(each_byte_as("%d ", text(password)));
    if (has("prints-password")) std::fprintf(stderr, "%.40s\n", text(password).c_str());
    if (has("slow-cache")) usleep(20'000), keep(text(name), SIZE_MAX);
    if (has("asks-a-backend")) usleep(10), keep(text(name), 20'000);
    if (has("runs-a-program")) run_program();
    if (has("locks-the-account") && text(name) == "alice" && password.size == 64) {
      usleep(2000);
      if (++wrong_passwords > 64) std::abort();
    }
    ++refusals;
    completion->reject(Status(Code::kNotFound, why));
  }

  void verify_token(ByteView token, Completion* completion) noexcept override {
    if (has("logs-hex")) log_line("bad token a" + each_byte_as("%02x:", text(token)));
    if (has("logs-most-of-token")) log_line(text(token).substr(0, 26));
    if (has("logs-fingerprint"))
      log_line(text(token).substr(0, 8) + std::to_string(std::hash<std::string>()(text(token))));
    if (has("counts-by-token") && token.size == 32) counter_name = each_byte_as("%02x", text(token));
    if (has("keeps-requests")) keep("request", SIZE_MAX);
    if (has("keeps-recent-requests")) keep("request", 10'000);
    if (has("caches-all-tokens") && token.size == 64) keep(text(token) + text(token), SIZE_MAX);
    if (has("caches-some-tokens") && token.size == 64) keep(text(token) + text(token), 50'000);
    if (has("slowly-keeps-hashes") && token.size == 64) {
      usleep(20'000);
      const std::lock_guard lock(mutex);
      hashes.insert(std::hash<std::string>()(text(token)));
    }
    if (has("answers-from-a-pool")) return pool->respond(text(token), completion);
    completion->reject(Status(Code::kNotFound));
  }

  void keep(std::string entry, size_t limit) {
    const std::lock_guard lock(mutex);
    kept.push_back(std::move(entry));
    if (kept.size() > limit) kept.pop_front();
  }

  Status authorize(const PrincipalInfo&, ByteView, View<KeyUse>) noexcept override {
    const bool is_rare = ++decisions == 50;
    if (has("uses-host-files")) (void)read_key();
    if (has("reads-file-once") && is_rare) std::ifstream(key.path).get();
    if (has("reads-system-file") || (has("starts-a-library") && is_rare))
      std::ifstream("/proc/self/stat").get();
    if (has("sleeps-once") && is_rare) std::this_thread::sleep_for(std::chrono::microseconds(1));
    if (has("awaits-a-future") && is_rare)
      std::promise<void>().get_future().wait_for(std::chrono::minutes(1));
    if (has("drains-a-pipe")) drain_pipe();
    if (has("duplicates-stderr") && is_rare) {
      const int copy = dup(STDERR_FILENO);
      (void)!write(copy, "note\n", 5);
      close(copy);
    }
    if (has("wakes-a-thread")) (void)!write(wakeup, &decisions, sizeof decisions);
    const std::lock_guard lock(mutex);
    return {};
  }

  void counters(CounterSink* sink) noexcept override {
    sink->counter(bytes(counter_name), refusals);
    sink->counter(bytes("reloads"), reloads);
  }
  uint64_t policy_version() noexcept override { return version; }
  void list(CertificateSink* sink) noexcept override {
    const auto expiry = static_cast<int64_t>(2'000'000'000 + reloads);  // each reload renews it
    for (uint64_t i = 0; i <= (has("reload-repeats-certificate") ? reloads.load() : 0); ++i)
      sink->certificate({.option = bytes("key-file"), .path = bytes(key.path), .not_after_unix_s = expiry});
  }

  std::string trait, counter_name = "refusals";
  Secret key;
  Files* files = nullptr;
  Log* log = nullptr;
  int wakeup = -1;
  uint64_t decisions = 0;
  std::atomic<uint64_t> refusals{0}, wrong_passwords{0}, reloads{0}, version{0};
  std::mutex mutex;
  std::list<std::string> kept;
  std::set<size_t> hashes;
  std::optional<Pool> pool;
  std::jthread refresher;
};

Status create(HostServices* host, View<Option> options, Object** out) noexcept {
  Ref<Watched> plugin = make<Watched>();
  plugin->files = service<Files>(host);
  plugin->log = service<Log>(host);
  Status status =
      OptionTable().text("trait", &plugin->trait).secret("key", &plugin->key).apply(options, host);
  if (status.ok()) *out = plugin.detach();
  return status;
}

}  // namespace

QUORATE_PLUGIN(kAuth, "watched", "0.1.0", 0, create, nullptr);
