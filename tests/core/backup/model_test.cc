// Weeks of continuous backup on a virtual clock. QUORATE_SEED runs one seed, and shows the agents' log.
#include "core/backup/model.h"

#include <gtest/gtest.h>

#include <random>

#include "support/process.h"
#include "tools/ctl/archive/restore.h"

namespace quorate::ctl::archive::model {
namespace {

constexpr int64_t kHour = 3600 * kSecond, kStep = kHour / 12;
constexpr Schedule kSchedule{3 * kStep, 6 * kHour, 2 * kDay};
using Counts = std::map<std::string, int>;

class World {
 public:
  World(uint64_t seed, Counts& counts) : random_(seed), counts_(counts) {
    bucket_.on_create = [this](const std::string& name) { created_[name] = now_; };
    bucket_.on_remove = [this](const std::string& name) { check_expiry(name); };
    revisions_[1].emplace();
    stranger_.change({false, "foreign", "v"});
  }

  void run() {
    for (const int64_t end = now_ + 21 * kDay; now_ < end && !testing::Test::HasFailure(); now_ += kStep) {
      if (undo_ && now_ >= fault_ends_) std::exchange(undo_, nullptr)();
      if (!undo_ && now_ > begin_ + kHour && pick(150) == 0) begin_fault();
      if (cluster_.is_up) serve_clients();
      moments_.push_back(
          {now_ + clock_error_, cluster_.records(), cluster_.auth_revision, now_ > fault_ends_ + 3 * kHour});
      for (Machine& machine : machines_) step(machine);
      // Too short for a timeline of its own.
      if (pick(300) == 0 && !undo_ && moments_.back().is_calm) step_with_wrong_clock();
      if (pick(undo_ ? 25 : 50) == 0) check_restore();
      if (pick(100) == 0) check_age();
    }
  }

 private:
  struct Running {
    Running(World& world, const Cluster& cluster, const bool& reaches_store)
        : archive{std::make_unique<MemoryStore>(world.bucket_, reaches_store), {}, world.folder_.path()},
          clock([&world] { return world.now_ + world.clock_error_; }, [&world] { return world.now_; }),
          env{archive,
              kSchedule,
              clock,
              log,
              [this, &cluster](const auto&) { return std::make_unique<MemorySource>(cluster, clock); },
              {},
              std::launch::deferred} {}
    Archive archive;
    AgentClock clock;
    AgentLog log{"model"};
    Environment env;
    Agent agent{env};
  };
  struct Machine {
    const Cluster* cluster;
    bool is_on = false, reaches_store = true;
    std::unique_ptr<Running> running{};
  };
  struct Moment {
    int64_t wall_ns = 0;
    std::map<std::string, std::string> records;
    uint64_t auth_revision = 0;
    bool is_calm = false;
    std::optional<std::map<std::string, std::string>>
        earlier{};  // records that the agents saw at the same time
  };

  int64_t pick(int64_t count) { return static_cast<int64_t>(random_() % count); }

  void change(const backup::Event& event) {
    cluster_.change(event);
    revisions_[cluster_.revision].insert(cluster_.records());
  }

  void serve_clients() {
    if (pick(400) == 0) is_idle_ = !is_idle_;
    if (is_idle_) return;
    const std::string key = std::to_string(pick(6));
    if (pick(2) == 0) change({false, key, std::to_string(now_), 0, 0, pick(2) * ++leases_});
    if (pick(10) == 0) change({true, key});
    if (pick(100) == 0) ++cluster_.auth_revision;
    if (pick(150) == 0) cluster_.compacted = std::max(cluster_.compacted, cluster_.revision - 5);
    if (pick(300) == 0) saved_ = cluster_;
  }

  void step(Machine& machine) {
    if (!machine.is_on) return machine.running.reset();
    if (!machine.running && machine.cluster->is_up && machine.reaches_store)
      machine.running = std::make_unique<Running>(*this, *machine.cluster, machine.reaches_store);
    for (int i = 0; machine.running && i < 5; ++i) machine.running->agent.step();
  }

  void step_with_wrong_clock() {
    const int64_t error = pick(2) == 0 ? 8 * kHour : 400 * kDay;
    change({false, "clock", std::to_string(now_)});
    moments_.back().earlier = std::exchange(moments_.back().records, cluster_.records());
    clock_error_ += error;
    step(machines_[0]);
    clock_error_ -= error;
  }

  void replace_cluster(Cluster by) {
    by.starts = cluster_.starts + 1;
    by.is_up = by.gives_snapshots = true;
    // One with the very same keys and last revisions is not told apart.
    if (by.revision == cluster_.revision) return;
    cluster_ = std::move(by);
  }

  void begin_fault() {
    const int64_t kind = pick(10);
    fault_ends_ = now_ + kStep * (1 + pick(kind < 3 && pick(4) == 0 ? 900 : 100));
    std::cerr << format_time(now_) << " fault " << kind << " until " << format_time(fault_ends_) << "\n";
    const auto flip = [this](const std::vector<bool*>& switches) {
      undo_ = [switches] {
        for (bool* one : switches) *one = !*one;
      };
      undo_();
    };
    if (kind == 0) flip({&machines_[0].is_on});
    if (kind == 1) flip({&machines_[0].reaches_store});
    if (kind == 2) {
      cluster_.is_up = false;
      undo_ = [this] {
        cluster_.is_up = true;
        if (pick(3) != 0) replace_cluster(pick(2) == 0 ? Cluster{cluster_.id} : saved_);
      };
    }
    if (kind == 3) flip({&cluster_.gives_snapshots});
    if (kind == 4) machines_[1].is_on = !machines_[1].is_on;
    if (kind == 5 && machines_[0].running && now_ - machines_[0].running->env.progress.current_ns < kHour)
      flip({&machines_[2].is_on, &machines_[pick(2)].reaches_store});
    if (kind == 6) {
      clock_error_ = std::array{8 * kHour, -8 * kHour, 400 * kDay}[pick(3)];
      undo_ = [this] { clock_error_ = 0; };
    }
    if (kind == 7) replace_cluster(saved_);
    if (kind == 8) machines_[0].running.reset();
    if (kind == 9 && !bucket_.objects.empty()) {
      bucket_.objects.erase(
          std::prev(bucket_.objects.end(), 1 + pick(std::min<int64_t>(30, std::ssize(bucket_.objects)))));
      lost_at_ = now_;
    }
  }

  // An object may go only once a later snapshot has existed for the whole time of retention.
  void check_expiry(const std::string& name) {
    const std::string timeline = name.substr(0, name.find('/'));
    const std::string place = timeline + "/full/" + name.substr(name.rfind('/') + 1, 10) + "~";
    const bool has_successor =
        std::any_of(created_.upper_bound(place), created_.end(), [&](const auto& entry) {
          return entry.first.find("/full/") != std::string::npos &&
                 now_ - entry.second >= kSchedule.retain_ns;
        });
    EXPECT_TRUE(has_successor) << name << " at " << format_time(now_);
    const auto rest = bucket_.objects.lower_bound(timeline);
    ++counts_[rest->first.starts_with(timeline) ? "expired object" : "expired timeline"];
  }

  // Throws Failure.
  Moment restored(const Target& target, int64_t* revision = nullptr) {
    const plugin::Ref<File> file = archive_.new_spool_file();
    restore(archive_, target, *file);
    backup::Database database;
    backup::StateRecords state;
    Moment moment;
    std::map<std::string, int64_t> leases;
    const auto take = [&](std::string_view key, std::string_view value) {
      mvcc::KeyValueView kv;
      EXPECT_TRUE(mvcc::decode(as_bytes(value), &kv));
      moment.records[std::string(kv.key)] = value;
      leases[std::string(kv.key)] = kv.lease;
      if (key.size() == mvcc::kTombstoneKeySize) moment.records.erase(std::string(kv.key));
      return plugin::Status();
    };
    uint64_t size = 0;
    EXPECT_TRUE(file->size(&size).ok() && database.open(file, size).ok() &&
                database.bolt().for_each("key", take).ok() &&
                backup::read_state_records(database.bolt(), &state).ok());
    for (const auto& [key, lease] : leases)
      EXPECT_TRUE(lease == 0 || target.unknown_ttl_seconds != 0 ||
                  state[backup::lease_record_name(lease)] == std::to_string(ttl_of(lease)))
          << key;
    moment.auth_revision = backup::AuthVersion::of(state).revision;
    if (revision != nullptr) *revision = database.summary().revision;
    return moment;
  }

  // Whether the cluster had these keys at a time between the two, and these users up to two polls earlier.
  bool was_so(const Moment& found, int64_t from_ns, int64_t to_ns) const {
    bool has_keys = false, has_users = false;
    for (size_t i = 0; i < moments_.size(); ++i) {
      const Moment& moment = moments_[i];
      // An agent takes the time of a clock that has stepped only after a while.
      for (size_t back = 0; back <= std::min<size_t>(i, 2); ++back) {
        const int64_t time = moments_[i - back].wall_ns + static_cast<int64_t>(back) * kStep;
        if (time > to_ns) continue;
        has_keys |= time >= from_ns && (moment.records == found.records ||
                                        (from_ns != to_ns && moment.earlier == found.records));
        has_users |=
            time >= from_ns - 2 * kSchedule.interval_ns && moment.auth_revision == found.auth_revision;
      }
    }
    return has_keys && has_users;
  }

  void check_restore() {
    const int64_t kind = pick(4), back = pick(std::min(kSchedule.retain_ns / kStep, std::ssize(moments_)));
    const auto moment = moments_.end() - 1 - back;
    // Away from faults, a restore is exact, and only a choice can be asked for.
    const bool is_calm = back > 30 && moment - moments_.begin() > 30 &&
                         std::all_of(moment - 30, moment + 30, [](const Moment& one) { return one.is_calm; });
    Target target;
    if (kind == 1) target.revision = std::max<int64_t>(cluster_.revision - pick(50), 1);
    if (kind >= 2) target.time_ns = moment->wall_ns;
    SCOPED_TRACE(format_time(now_) + ", kind " + std::to_string(kind) + " to " +
                 format_time(moment->wall_ns));
    try {
      int64_t revision = 0;
      const Moment found = restored(target, &revision);
      const int64_t slack = is_calm ? 0 : 6 * kSchedule.interval_ns;
      const int64_t from_ns = kind >= 2 ? target.time_ns - slack : moments_.back().is_calm ? now_ - kHour : 0;
      EXPECT_TRUE(revisions_[revision].contains(found.records));
      EXPECT_TRUE(kind == 1 ? revision == target.revision : was_so(found, from_ns, target.time_ns))
          << revision;
      ++counts_["restored"];
    } catch (const Failure& error) {
      const std::string text = error.what();
      for (const std::string cause :
           {"choose one with --timeline", "--accept-old-users", "it is missing", "does not follow",
            "has a gap there", "the backup begins at", "does not have revision", "choose one with --revision",
            "--unknown-lease-ttl", "there is no snapshot"}) {
        if (text.find(cause) == text.npos) continue;
        ++counts_[cause];
        EXPECT_FALSE(kind >= 2 && is_calm && now_ - lost_at_ > 3 * kDay && !cause.ends_with("--timeline") &&
                     !cause.ends_with("users"))
            << text;
        return;
      }
      ADD_FAILURE() << text;
    }
  }

  void check_age() {
    if (!machines_[0].running) return;
    const int64_t current_ns = machines_[0].running->env.progress.current_ns;
    SCOPED_TRACE(format_time(now_) + ", current at " + format_time(current_ns));
    EXPECT_TRUE(now_ < std::max(begin_, fault_ends_) + 10 * kHour ||
                now_ - current_ns <= kSchedule.max_age_ns());
    // A loss shows at the next audit.
    if (current_ns == 0 || lost_at_ > std::min(now_, current_ns) - 2 * kSchedule.audit_interval_ns()) return;
    const std::vector<Timeline> timelines = archive_.timelines();
    std::string errors;
    for (auto timeline = timelines.rbegin(); timeline != timelines.rend(); ++timeline) {
      for (const int64_t time : {current_ns, Target::kLatest}) {
        try {
          if (was_so(restored({.time_ns = time, .timeline = timeline->number}), current_ns, Target::kLatest))
            return void(++counts_["true age"]);
        } catch (const Failure& error) {
          errors.append(error.what()).append("\n");
        }
      }
    }
    ADD_FAILURE() << "that moment cannot be restored:\n" << errors;
  }

  std::mt19937_64 random_;
  Counts& counts_;
  const test::TempDir folder_;
  const int64_t begin_ = 20'000 * kDay;
  int64_t now_ = begin_, clock_error_ = 0, fault_ends_ = 0, lost_at_ = 0, leases_ = 0;
  bool is_idle_ = false;
  const bool always_ = true;
  std::function<void()> undo_;
  Cluster cluster_{1}, saved_{1}, stranger_{2};
  std::vector<Moment> moments_;
  std::map<int64_t, std::set<std::map<std::string, std::string>>> revisions_;  // of all histories
  Bucket bucket_;
  std::map<std::string, int64_t> created_;
  const Archive archive_{std::make_unique<MemoryStore>(bucket_, always_), {}, folder_.path()};
  Machine machines_[3] = {{&cluster_, true}, {&cluster_}, {&stranger_}};
};

TEST(BackupModel, RestoresAgeAndExpiryHoldForWeeks) {
  Counts counts;
  if (const char* seed = getenv("QUORATE_SEED")) return World(std::stoull(seed), counts).run();
  const bool is_soak = getenv("QUORATE_SOAK") != nullptr;
  // The sample has the seeds that meet the rare events below.
  for (int seed = is_soak ? 1 : 6; seed <= (is_soak ? 300 : 8) && !HasFailure(); ++seed) {
    SCOPED_TRACE("seed " + std::to_string(seed));
    testing::internal::CaptureStderr();
    World(seed, counts).run();
    testing::internal::GetCapturedStderr();
  }
  std::cout << testing::PrintToString(counts) << "\n";
  EXPECT_GT(counts["restored"], 300);
  for (const char* event : {"true age", "expired object", "expired timeline", "choose one with --timeline",
                            "choose one with --revision", "it is missing", "has a gap there"})
    EXPECT_GT(counts[event], 0) << event;
}

}  // namespace
}  // namespace quorate::ctl::archive::model
