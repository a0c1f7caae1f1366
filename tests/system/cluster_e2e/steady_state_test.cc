// Three members of each disk engine under a steady load: their disk, memory and descriptors stop growing. The
// clusters run side by side. scripts/soak.d/60-steady-state runs the long form.
//
//   QUORATE_STEADY_MINUTES  length of the long form, on the engines' default options (default: short form)
//   QUORATE_STEADY_ENGINES  default: "rocksdb leveldb lmdb"; in the short form, "rocksdb"
#include <gtest/gtest.h>
#include <sys/stat.h>

#include <filesystem>
#include <list>
#include <sstream>

#include "support/cluster/cluster.h"
#include "support/process_server/api_client.h"
#include "support/sanitizer.h"
#include "system/cluster_e2e/steady_load.h"

namespace quorate::test {
namespace {

namespace fs = std::filesystem;

constexpr double kMiB = 1 << 20;

// Of one member. Sizes are in MiB.
struct Usage {
  double engine = 0;
  double disk = 0;  // the whole data directory
  double memory = 0;
  double descriptors = 0;
};

struct Form {
  bool is_long = false;
  uint64_t quarter = 0;  // rounds
  SteadyLoad::Shape shape;
  Usage noise;  // by which the mean of the last quarter may exceed that of the third, beside 5 %
};

Form chosen_form() {
  const double minutes = std::stod(env_or("QUORATE_STEADY_MINUTES", "0"));
  // A quarter is shorter than the life of a memtable or a log segment here, so only gross growth shows.
  if (minutes <= 0) return {false, 30, {Millis(60), 256, 2, 60}, {24, 96, 48, 24}};
  // An LSM engine's size is a sawtooth of up to 100 MiB here, whose period may exceed a quarter.
  const auto quarter = std::max<uint64_t>(10, static_cast<uint64_t>(minutes * 30));
  return {true, quarter, {Millis(500), 6144, 12, quarter}, {48, 64, 12, 8}};
}

double allocated_mib(const fs::path& directory) {
  double bytes = 0;
  std::error_code error;  // files come and go meanwhile
  for (fs::recursive_directory_iterator it(directory, error), end; !error && it != end; it.increment(error)) {
    struct stat info {};
    if (stat(it->path().c_str(), &info) == 0) bytes += static_cast<double>(info.st_blocks) * 512;
  }
  return bytes / kMiB;
}

Usage usage_of(Server& server, const std::string& engine) {
  Usage usage{.disk = allocated_mib(server.data_dir())};
  for (const fs::directory_entry& entry : fs::directory_iterator(server.data_dir() + "/member"))
    if (entry.path().filename().string().starts_with(engine + "-")) usage.engine += allocated_mib(entry);
  const std::string proc = "/proc/" + std::to_string(server.process().pid());
  // Not the resident size, which includes LMDB's mapped file.
  for (const std::string& line : split_lines(read_text(proc + "/status")))
    if (line.starts_with("RssAnon:")) usage.memory = std::stod(line.substr(8)) / 1024;
  usage.descriptors = static_cast<double>(std::distance(fs::directory_iterator(proc + "/fd"), {}));
  return usage;
}

// One engine's cluster, with its load and measurements.
class Trial {
 public:
  Trial(std::string engine, const Form& form)
      : engine_(std::move(engine)), form_(form), cluster_(quorate(), {setup(), setup(), setup()}) {}

  void start() {
    ASSERT_TRUE(cluster_.start()) << cluster_.log();
    load_.emplace(form_.shape, cluster_.endpoints());
  }

  void replace_a_member() {
    ASSERT_EQ(cluster_.add(setup(), true), "");
    ASSERT_EQ(cluster_.promote(3), "");
    ASSERT_EQ(cluster_.remove(1), "");
    load_->set_endpoints(cluster_.endpoints());
  }

  // After the replacement, because Cluster sends no token.
  void enable_authentication() {
    etcdserverpb::AuthUserAddRequest user;
    user.set_name("root");
    user.set_password(SteadyLoad::kRootPassword);
    etcdserverpb::AuthRoleAddRequest role;
    role.set_name("root");
    etcdserverpb::AuthUserGrantRoleRequest grant;
    grant.set_user("root");
    grant.set_role("root");
    UnaryCaller caller(cluster_[0].connect());
    // An attempt that timed out may have taken effect, so only the login shows success.
    etcdserverpb::AuthenticateRequest login;
    login.set_name("root");
    login.set_password(SteadyLoad::kRootPassword);
    ASSERT_TRUE(wait_until(Millis(120'000), [&] {
      caller.call("UserAdd", user);
      caller.call("RoleAdd", role);
      caller.call("UserGrantRole", grant);
      caller.call("AuthEnable", etcdserverpb::AuthEnableRequest());
      return caller.call("Authenticate", login).status.ok();
    })) << cluster_.log();
  }

  void begin_quarter() {
    quarter_end_ = load_->rounds() + form_.quarter;
    samples_.emplace_back(cluster_.size());
  }
  // Returns false once the quarter is over.
  bool sample() {
    for (size_t i = 0; i < cluster_.size(); ++i) {
      if (!cluster_[i].process().running()) return false;
      samples_.back()[i].push_back(usage_of(cluster_[i], engine_));
    }
    return load_->rounds() < quarter_end_ && load_->error().empty();
  }
  void check_alive() {
    ASSERT_EQ(load_->error(), "") << engine_ << "\n" << cluster_.log();
    for (size_t i = 0; i < cluster_.size(); ++i)
      ASSERT_TRUE(cluster_[i].process().running()) << cluster_.log();
  }

  void check_second_half() {
    EXPECT_GT(load_->logins(), 0u) << engine_;
    for (size_t i = 0; i < cluster_.size(); ++i) {
      SCOPED_TRACE(engine_ + " " + cluster_.name(i));
      std::printf("%-7s %s:", engine_.c_str(), cluster_.name(i).c_str());
      expect_flat(i, "engine", &Usage::engine);
      expect_flat(i, "disk", &Usage::disk);
      if (!kSanitized) expect_flat(i, "memory", &Usage::memory);
      expect_flat(i, "descriptors", &Usage::descriptors);
      expect_within_bound(i);
    }
  }

 private:
  bool has_small_memtable() const { return !form_.is_long && engine_ != "lmdb"; }

  ServerSetup setup() const {
    const std::string plugins = directory_ / "plugins.toml";
    write_text(plugins, "[storage]\nplugin = \"storage-" + engine_ + "\"\n" +
                            (has_small_memtable() ? "options = { memtable = \"1MiB\" }\n" : ""));
    // The cache and the tokens reach their limits early.
    ServerSetup setup;
    setup.flags = {"--plugins=" + plugins, "--cache-bytes=16777216", "--auth-token-ttl=30",
                   "--bcrypt-cost=4"};
    return setup;
  }

  // As the engine's README states it.
  double bound_mib() const {
    const double in_use = static_cast<double>(load_->peak_bytes_in_use()) / kMiB;
    if (engine_ == "lmdb") return 5 * in_use + 64;
    return 2 * in_use + (!has_small_memtable() ? 256 : engine_ == "rocksdb" ? 16 : 32);
  }

  double mean(size_t quarter, size_t member, double Usage::*figure) const {
    double sum = 0;
    for (const Usage& usage : samples_[quarter][member]) sum += usage.*figure;
    return sum / static_cast<double>(samples_[quarter][member].size());
  }

  void expect_flat(size_t member, const char* name, double Usage::*figure) const {
    const double third = mean(2, member, figure);
    const double last = mean(3, member, figure);
    std::printf(" %s %.0f -> %.0f,", name, third, last);
    EXPECT_GT(last, 0) << name;
    EXPECT_LE(last, 1.05 * third + form_.noise.*figure) << name << " grows";
  }

  void expect_within_bound(size_t member) {
    double peak = 0;
    for (const size_t quarter : {2, 3})
      for (const Usage& usage : samples_[quarter][member]) peak = std::max(peak, usage.engine);
    std::printf(" engine's peak %.0f of %.0f allowed for %.0f in use (MiB)\n", peak, bound_mib(),
                static_cast<double>(load_->peak_bytes_in_use()) / kMiB);
    // With small memtables, a busy machine can delay a compaction by more than the bound allows.
    const auto is_within = [&] { return usage_of(cluster_[member], engine_).engine <= bound_mib(); };
    EXPECT_TRUE(form_.is_long ? peak <= bound_mib() : wait_until(Millis(60'000), is_within));
  }

  const std::string engine_;
  const Form form_;
  const TempDir directory_;
  Cluster cluster_;
  std::optional<SteadyLoad> load_;
  uint64_t quarter_end_ = 0;
  std::vector<std::vector<std::vector<Usage>>> samples_;  // by quarter and member
};

void run_quarter(std::list<Trial>& trials, const Form& form) {
  for (Trial& trial : trials) trial.begin_quarter();
  for (bool is_running = true; is_running; std::this_thread::sleep_for(2 * form.shape.period)) {
    is_running = false;
    for (Trial& trial : trials) is_running = trial.sample() || is_running;
  }
  for (Trial& trial : trials) trial.check_alive();
}

TEST(SteadyState, DiskMemoryAndDescriptorsStayFlat) {
  const Form form = chosen_form();
  std::list<Trial> trials;
  std::istringstream engines(
      env_or("QUORATE_STEADY_ENGINES", form.is_long ? "rocksdb leveldb lmdb" : "rocksdb"));
  for (std::string engine; engines >> engine;)
    ASSERT_NO_FATAL_FAILURE(trials.emplace_back(engine, form).start());
  ASSERT_FALSE(trials.empty());
  ASSERT_NO_FATAL_FAILURE(run_quarter(trials, form));
  for (Trial& trial : trials) {
    ASSERT_NO_FATAL_FAILURE(trial.replace_a_member());
    ASSERT_NO_FATAL_FAILURE(trial.enable_authentication());
  }
  for (int quarter = 1; quarter < 4; ++quarter) ASSERT_NO_FATAL_FAILURE(run_quarter(trials, form));
  for (Trial& trial : trials) trial.check_second_half();
}

}  // namespace
}  // namespace quorate::test
