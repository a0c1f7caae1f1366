#include "tools/ctl/local_cluster/supervisor.h"

#include <signal.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <chrono>

#include "tools/ctl/commands.h"
#include "tools/ctl/terminal.h"

namespace quorate::ctl::local_cluster {
namespace {

using Clock = std::chrono::steady_clock;

constexpr std::chrono::seconds kStopTimeout(20);
constexpr timespec kPollInterval{0, 50'000'000};

class Supervisor {
 public:
  explicit Supervisor(std::vector<MemberProcess> members) : members_(std::move(members)) {
    signal(SIGCHLD, SIG_DFL);  // an inherited SIG_IGN would discard the members' exit codes
    sigemptyset(&signals_);
    for (const int number : {SIGINT, SIGTERM, SIGUSR1, SIGCHLD}) sigaddset(&signals_, number);
    struct sigaction hangup {};
    sigaction(SIGHUP, nullptr, &hangup);
    if (hangup.sa_handler != SIG_IGN) sigaddset(&signals_, SIGHUP);  // not under nohup
    sigprocmask(SIG_BLOCK, &signals_, nullptr);
  }
  ~Supervisor() { stop(); }
  Supervisor(const Supervisor&) = delete;
  Supervisor& operator=(const Supervisor&) = delete;

  int run(bool needs_all, const std::string& greeting) {
    start_stopped_members();
    for (;;) {
      const int number = sigtimedwait(&signals_, nullptr, is_starting() ? &kPollInterval : nullptr);
      if (number == SIGINT || number == SIGTERM || number == SIGHUP) break;
      report_ended_members(needs_all);
      if (number == SIGUSR1) start_stopped_members();
      report_ready_members();
      if (!has_greeted_ && !is_starting()) {
        print(greeting);
        has_greeted_ = true;
      }
    }
    if (!stop()) return kError;
    print("Stopped all members.\n");
    return 0;
  }

 private:
  bool any_runs() const { return std::ranges::any_of(members_, &MemberProcess::is_running); }
  bool is_starting() const {
    return std::ranges::any_of(members_,
                               [](const MemberProcess& m) { return m.is_running() && !m.is_ready(); });
  }

  void start_stopped_members() {
    for (MemberProcess& member : members_) {
      if (member.is_running()) continue;
      member.start();
      print("Started " + member.name() + " as process " + std::to_string(member.pid()) + ".\n");
    }
  }

  void report_ready_members() {
    for (MemberProcess& member : members_) {
      if (member.is_ready()) continue;
      member.read_log();
      if (member.is_ready() && has_greeted_) print(member.name() + " is ready.\n");
    }
  }

  void report_ended_members(bool needs_all) {
    for (MemberProcess& member : members_) {
      const std::optional<int> status = member.reap();
      if (!status) continue;
      std::string text = member.name() + " " + describe_end(*status) + ".";
      const bool has_failed = WIFEXITED(*status) && (*status != 0 || !member.is_ready());
      text += has_failed ? " Its log ends with:\n" + member.end_of_log() : "\n";
      if (!has_greeted_ && (needs_all || !any_runs())) {
        print_error(text);
        throw Failure(kError, "the cluster did not start; see " + member.log());
      }
      print(text + "To start it again, run: kill -USR1 " + std::to_string(getpid()) + "\n");
    }
  }

  // False if a member did not end well.
  bool stop() {
    for (const MemberProcess& member : members_) {
      member.send(SIGTERM);
      member.send(SIGCONT);  // it may have been paused, to see what happens
    }
    bool is_clean = true;
    for (const Clock::time_point deadline = Clock::now() + kStopTimeout; any_runs();) {
      sigtimedwait(&signals_, nullptr, &kPollInterval);
      for (MemberProcess& member : members_) {
        if (Clock::now() > deadline) member.send(SIGKILL);
        const std::optional<int> status = member.reap();
        // A member that has only just started has no handler for SIGTERM yet.
        if (!status || *status == 0 || (WIFSIGNALED(*status) && WTERMSIG(*status) == SIGTERM)) continue;
        print_error(member.name() + " " + describe_end(*status) + "; see " + member.log() + "\n");
        is_clean = false;
      }
    }
    return is_clean;
  }

  std::vector<MemberProcess> members_;
  sigset_t signals_{};
  bool has_greeted_ = false;
};

}  // namespace

int supervise(std::vector<MemberProcess> members, bool needs_all, const std::string& greeting) {
  return Supervisor(std::move(members)).run(needs_all, greeting);
}

}  // namespace quorate::ctl::local_cluster
