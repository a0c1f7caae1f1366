#include "report.h"

#include <cmath>
#include <cstdio>
#include <filesystem>
#include <fstream>
#include <numeric>
#include <sstream>

#include "base/crc32c.h"
#include "support/mutant.h"
#include "support/plugin_host.h"

namespace quorate::sim {

namespace {

constexpr double kHour = 3600;

void write(const std::string& path, const std::string& text) { std::ofstream(path) << text; }

// A planted bug is only in the build that has them.
std::string command() {
  if (test::planted_mutant() == 0) return "./dev sim";
  return "QUORATE_MUTANT=" + std::to_string(test::planted_mutant()) +
         " build/mutants/build/release/bin/test_sim";
}

}  // namespace

std::string one_line(const Finished& f) {
  const Result& r = f.result;
  const double seconds = static_cast<double>(r.virtual_ns) / 1e9;
  const auto faults = std::accumulate(r.faults.begin(), r.faults.end(), uint64_t{0});
  char text[400];
  std::snprintf(
      text, sizeof text,
      "seed %lu: %zu over %s, %.0f s in %.2f (%.0fx), %.1f operations and %.2f faults a second, %lu ok, %lu "
      "unknown, %lu revisions, %lu starts, trace %016lx",
      f.plan.seed, f.plan.members, f.plan.transport.c_str(), seconds, f.seconds, seconds / f.seconds,
      static_cast<double>(r.operations) / seconds, static_cast<double>(faults) / seconds, r.acknowledged,
      r.unknown, r.revisions, r.restarts, r.trace);
  return text;
}

std::string explain(const Finished& f, const std::string& directory, double seconds) {
  std::filesystem::create_directories(directory);
  const std::string name = directory + "/" + std::to_string(f.plan.seed);
  write(name + ".log", f.result.log);
  std::string text = "seed " + std::to_string(f.plan.seed) + ": " + f.result.violation +
                     "\n  repeat: " + command() + " --seed=" + std::to_string(f.plan.seed) +
                     "\n  log: " + name + ".log\n";
  if (seconds <= 0) return text;
  const Plan plan = shrink(f.plan, f.result.violation, seconds);
  const Result again = run_apart(plan);
  write(name + ".plan", to_text(plan));
  write(name + ".log", again.log);
  return text + "  cut down: " + again.violation + "\n" + describe(plan) + "  repeat: " + command() +
         " --plan=" + name + ".plan\n";
}

// ---- Ledger

void Ledger::add(const Finished& f) {
  const Result& r = f.result;
  ++seeds;
  Time& time = times[f.plan.transport];
  time.virtual_seconds += static_cast<double>(r.virtual_ns) / 1e9;
  time.processor_seconds += f.seconds;
  counts["operations"] += r.operations;
  counts["revisions"] += r.revisions;
  counts["starts"] += r.restarts;
  for (uint32_t i = 0; i < kActs; ++i)
    counts[std::string("act ") + name_of(static_cast<Act>(i))] += r.acts[i];
  for (uint32_t i = 0; i < kFaults; ++i) {
    counts["faults"] += r.faults[i];
    counts[std::string("fault ") + name_of(static_cast<Fault>(i))] += r.faults[i];
  }
  for (const auto& [site, times_it_happened] : r.sites) counts["site " + site] += times_it_happened;
  if (!r.violation.empty()) failed.push_back(f.plan.seed);
}

void Ledger::add_again(const Finished& f) {
  if (f.result.violation.empty()) std::erase(failed, f.plan.seed);
}

void Ledger::note_build() {
  uint32_t crc = 0;
  std::vector<std::string> files = {"/proc/self/exe"};
  for (const char* plugin : {"storage-memory", "transport-grpc", "transport-tcp"})
    files.push_back(test::plugin_path(QUORATE_BINARY_DIR, plugin));
  for (const std::string& file : files) {
    std::ostringstream bytes;
    bytes << std::ifstream(file, std::ios::binary).rdbuf();
    crc = crc32c(bytes.view().data(), bytes.view().size(), crc);
  }
  char id[9];
  std::snprintf(id, sizeof id, "%08x", crc);
  if (builds.empty() || builds.back().id != id) builds.push_back({id, next_seed});
}

std::string Ledger::text() const {
  std::ostringstream out;
  out.precision(10);
  Time all;
  for (const auto& [transport, time] : times) {
    all.virtual_seconds += time.virtual_seconds;
    all.processor_seconds += time.processor_seconds;
  }
  auto a_second = [&](const char* what) {
    auto at = counts.find(what);
    return at == counts.end() ? 0 : static_cast<double>(at->second) / all.virtual_seconds;
  };
  out << "# " << all.virtual_seconds / kHour << " virtual hours in " << all.processor_seconds / kHour
      << " of a processor; " << a_second("operations") << " operations and " << a_second("faults")
      << " faults a virtual second\n";
  for (const auto& [transport, time] : times)
    out << "# over " << transport << " " << std::llround(time.virtual_seconds / time.processor_seconds)
        << " times as fast as real time\n";
  out << "next " << next_seed << "\nseeds " << seeds << "\n";
  for (const auto& [transport, time] : times)
    out << "time " << transport << " " << time.virtual_seconds << " " << time.processor_seconds << "\n";
  for (const Build& build : builds) out << "build " << build.id << " " << build.first_seed << "\n";
  for (uint64_t seed : failed) out << "failed " << seed << "\n";
  for (const auto& [name, count] : counts) out << "count " << count << " " << name << "\n";
  return out.str();
}

bool Ledger::load(const std::string& path) {
  std::ifstream in(path);
  if (!in) return true;
  std::string word;
  while (in >> word) {
    if (word == "#") {
      std::getline(in, word);  // for people
    } else if (word == "next") {
      in >> next_seed;
    } else if (word == "seeds") {
      in >> seeds;
    } else if (word == "time") {
      in >> word;
      in >> times[word].virtual_seconds >> times[word].processor_seconds;
    } else if (word == "build") {
      Build& build = builds.emplace_back();
      in >> build.id >> build.first_seed;
    } else if (word == "failed") {
      in >> failed.emplace_back();
    } else if (word == "count") {
      uint64_t count = 0;
      std::string name;
      in >> count;
      std::getline(in >> std::ws, name);
      counts[name] = count;
    } else {
      return false;
    }
  }
  return in.eof();
}

bool Ledger::save(const std::string& path) const {
  const std::filesystem::path file(path);
  if (file.has_parent_path()) std::filesystem::create_directories(file.parent_path());
  write(path + ".new", text());
  std::error_code error;
  std::filesystem::rename(path + ".new", path, error);
  return !error;
}

}  // namespace quorate::sim
