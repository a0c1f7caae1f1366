#include "runner.h"

#include <poll.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <cstring>
#include <sstream>
#include <stdexcept>
#include <thread>
#include <type_traits>

namespace quorate::sim {

namespace {

static_assert(std::is_trivially_copyable_v<Counts>);

double seconds_of(const timeval& t) {
  return static_cast<double>(t.tv_sec) + static_cast<double>(t.tv_usec) / 1e6;
}

struct Child {
  pid_t pid = 0;
  int pipe = -1;
  std::string bytes;
  Plan plan;
};

void write_all(int fd, const void* data, size_t size) {
  const char* at = static_cast<const char*>(data);
  while (size != 0) {
    const ssize_t n = write(fd, at, size);
    if (n <= 0) _exit(3);
    at += n;
    size -= static_cast<size_t>(n);
  }
}

void write_text(int fd, const std::string& text) {
  const uint64_t size = text.size();
  write_all(fd, &size, sizeof size);
  write_all(fd, text.data(), text.size());
}

uint64_t take_number(std::string_view* bytes) {
  uint64_t number = 0;
  std::memcpy(&number, bytes->data(), sizeof number);
  bytes->remove_prefix(sizeof number);
  return number;
}
std::string take_text(std::string_view* bytes) {
  const uint64_t size = take_number(bytes);
  const std::string text(bytes->substr(0, size));
  bytes->remove_prefix(size);
  return text;
}

Child start(Plan plan) {
  int ends[2];
  if (pipe(ends) != 0) throw std::runtime_error("pipe fails");
  std::fflush(nullptr);
  const pid_t pid = fork();
  if (pid < 0) throw std::runtime_error("fork fails");
  if (pid == 0) {
    close(ends[0]);
    const Result result = run(plan);
    const Counts& counts = result;
    write_all(ends[1], &counts, sizeof counts);
    write_text(ends[1], result.violation);
    write_text(ends[1], result.log);
    for (const auto& [site, times] : result.sites) {
      write_text(ends[1], site);
      write_all(ends[1], &times, sizeof times);
    }
    _exit(0);
  }
  close(ends[1]);
  return {pid, ends[0], "", std::move(plan)};
}

Result result_of(const Child& child, int status) {
  Result result;
  if (!WIFEXITED(status) || WEXITSTATUS(status) != 0 || child.bytes.size() < sizeof(Counts)) {
    result.violation = WIFSIGNALED(status)
                           ? "the process crashed: " + std::string(strsignal(WTERMSIG(status)))
                           : "the process ended by itself";
    return result;
  }
  std::string_view bytes = child.bytes;
  std::memcpy(static_cast<Counts*>(&result), bytes.data(), sizeof(Counts));
  bytes.remove_prefix(sizeof(Counts));
  result.violation = take_text(&bytes);
  result.log = take_text(&bytes);
  while (!bytes.empty()) {
    const std::string site = take_text(&bytes);
    result.sites[site] = take_number(&bytes);
  }
  return result;
}

}  // namespace

void run_all(const std::function<std::optional<Plan>()>& next,
             const std::function<void(const Finished&)>& done, unsigned jobs) {
  if (jobs == 0) jobs = std::max(1u, std::thread::hardware_concurrency());
  std::vector<Child> children;
  bool more = true;
  while (more || !children.empty()) {
    while (more && children.size() < jobs) {
      std::optional<Plan> plan = next();
      if (plan) children.push_back(start(std::move(*plan)));
      more = plan.has_value();
    }
    if (children.empty()) return;
    std::vector<pollfd> fds;
    for (const Child& child : children) fds.push_back({child.pipe, POLLIN, 0});
    poll(fds.data(), fds.size(), -1);
    for (size_t i = fds.size(); i-- > 0;) {
      if (fds[i].revents == 0) continue;
      char buffer[65536];
      const ssize_t n = read(children[i].pipe, buffer, sizeof buffer);
      if (n > 0) {
        children[i].bytes.append(buffer, static_cast<size_t>(n));
        continue;
      }
      Child child = std::move(children[i]);
      children.erase(children.begin() + static_cast<ptrdiff_t>(i));
      close(child.pipe);
      int status = 0;
      rusage usage;
      wait4(child.pid, &status, 0, &usage);
      const double seconds = seconds_of(usage.ru_utime) + seconds_of(usage.ru_stime);
      done({child.plan, result_of(child, status), seconds});
    }
  }
}

Result run_apart(const Plan& plan) {
  Result result;
  bool taken = false;
  run_all(
      [&]() -> std::optional<Plan> {
        if (std::exchange(taken, true)) return std::nullopt;
        return plan;
      },
      [&](const Finished& finished) { result = finished.result; }, 1);
  return result;
}

// ---- Shrinking

namespace {

// Halves, quarters, ... are left out as long as it still fails without them.
template <typename Item, typename Fails>
void leave_out(std::vector<Item>* items, const Fails& fails) {
  for (size_t part = std::max<size_t>(items->size() / 2, 1);; part /= 2) {
    for (size_t at = 0; at < items->size();) {
      std::vector<Item> all = *items;
      const size_t n = std::min(part, items->size() - at);
      items->erase(items->begin() + static_cast<ptrdiff_t>(at),
                   items->begin() + static_cast<ptrdiff_t>(at + n));
      if (fails()) continue;
      *items = std::move(all);
      at += part;
    }
    if (part <= 1) return;
  }
}

uint64_t last_of(const Plan& plan) {
  return std::max(plan.acts.empty() ? 0 : plan.acts.back().at_ns,
                  plan.faults.empty() ? 0 : plan.faults.back().at_ns);
}

// What runs have cost so far, which is the same on a busy machine.
double spent() {
  rusage usage;
  getrusage(RUSAGE_CHILDREN, &usage);
  return seconds_of(usage.ru_utime) + seconds_of(usage.ru_stime);
}

// Everything happens in half the time, as often as it still fails then: shorter runs are cheaper, too.
template <typename Fails>
void hurry(Plan* plan, const Fails& fails) {
  Plan before = *plan;
  do {
    before = *plan;
    for (PlannedAct& act : plan->acts) act.at_ns /= 2;
    for (PlannedFault& fault : plan->faults) fault.at_ns /= 2;
  } while (last_of(*plan) > kSecond && fails());
  *plan = before;
}

}  // namespace

Plan shrink(const Plan& failing, const std::function<bool(const Plan&)>& still_fails, double seconds) {
  const double began = spent();
  Plan plan = failing;
  // With less to do everything else falls out differently, too: a race is lost again at the second or third
  // try.
  auto fails = [&] {
    const uint64_t seed = plan.seed;
    for (; plan.seed != seed + 3 && spent() - began < seconds; ++plan.seed) {
      if (still_fails(plan)) return true;
    }
    plan.seed = seed;
    return false;
  };
  plan.buggify = false;
  if (!fails()) plan.buggify = true;
  for (size_t members : {1, 3}) {
    plan.members = std::min(members, failing.members);
    if (plan.members == failing.members || fails()) break;
    plan.members = failing.members;
  }
  for (size_t before = SIZE_MAX;
       before != plan.acts.size() + plan.faults.size() && spent() - began < seconds;) {
    before = plan.acts.size() + plan.faults.size();
    hurry(&plan, fails);
    leave_out(&plan.faults, fails);
    leave_out(&plan.acts, fails);
  }
  return plan;
}

Plan shrink(const Plan& failing, const std::string& violation, double seconds) {
  // The same thing again, whatever its numbers.
  auto kind = [](const std::string& text) {
    std::string out;
    for (char c : text.substr(0, text.find('('))) out += c >= '0' && c <= '9' ? '#' : c;
    return out.substr(0, 60);
  };
  return shrink(
      failing, [&](const Plan& plan) { return kind(run_apart(plan).violation) == kind(violation); }, seconds);
}

std::string describe(const Plan& plan) {
  std::ostringstream out;
  out << plan.members << " members over " << plan.transport << ", " << plan.acts.size() << " operations, "
      << plan.faults.size() << " faults" << (plan.buggify ? ", buggify" : "") << "\n";
  size_t a = 0, f = 0;
  while (a + f < plan.acts.size() + plan.faults.size()) {
    const bool fault =
        a == plan.acts.size() || (f < plan.faults.size() && plan.faults[f].at_ns < plan.acts[a].at_ns);
    const uint64_t ms = (fault ? plan.faults[f].at_ns : plan.acts[a].at_ns) / kMillisecond;
    if (fault) {
      out << "  " << ms << " ms " << name_of(plan.faults[f].fault) << " for "
          << plan.faults[f].for_ns / kMillisecond << " ms\n";
      ++f;
    } else if (a + 20 < plan.acts.size()) {
      ++a;  // the last ones tell most
    } else {
      out << "  " << ms << " ms " << name_of(plan.acts[a++].act) << "\n";
    }
  }
  return out.str();
}

// ---- Files

std::string to_text(const Plan& plan) {
  std::ostringstream out;
  out << "plan " << plan.seed << " " << plan.members << " " << plan.transport << " " << plan.length_ns << " "
      << plan.buggify << "\n";
  for (const PlannedAct& a : plan.acts)
    out << "act " << a.at_ns << " " << static_cast<uint32_t>(a.act) << " " << a.dice << "\n";
  for (const PlannedFault& f : plan.faults)
    out << "fault " << f.at_ns << " " << f.for_ns << " " << static_cast<uint32_t>(f.fault) << " " << f.dice
        << "\n";
  return out.str();
}

std::optional<Plan> from_text(const std::string& text) {
  std::istringstream in(text);
  Plan plan;
  std::string word;
  while (in >> word) {
    uint32_t kind = 0;
    if (word == "plan") {
      in >> plan.seed >> plan.members >> plan.transport >> plan.length_ns >> plan.buggify;
    } else if (word == "act") {
      PlannedAct& a = plan.acts.emplace_back();
      in >> a.at_ns >> kind >> a.dice;
      a.act = static_cast<Act>(kind);
      if (kind >= kActs) return std::nullopt;
    } else if (word == "fault") {
      PlannedFault& f = plan.faults.emplace_back();
      in >> f.at_ns >> f.for_ns >> kind >> f.dice;
      f.fault = static_cast<Fault>(kind);
      if (kind >= kFaults) return std::nullopt;
    } else {
      return std::nullopt;
    }
  }
  return in.eof() && plan.members != 0 ? std::optional(plan) : std::nullopt;
}

}  // namespace quorate::sim
