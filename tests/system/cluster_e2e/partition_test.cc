// Networks that are cut, and power that fails for all at once. Needs root; without it, or a tool, every test
// here is skipped and says what is missing.
#include <fcntl.h>
#include <gtest/gtest.h>
#include <sched.h>
#include <signal.h>
#include <sys/ioctl.h>
#include <sys/mount.h>
#include <unistd.h>

#include <atomic>
#include <cstring>
#include <filesystem>
#include <fstream>
#include <thread>

#include "support/cluster/cluster.h"
#include "support/cluster/load.h"
#include "support/process_server/api_client.h"
#include "system/cluster_e2e/network.h"

namespace quorate::test {
namespace {

const bool kSoak = !env_or("QUORATE_SOAK", "").empty();

// ---- Networks

struct Cut {
  const char* name;
  // What is done to the network when member `leader` leads.
  void (*make)(Network&, size_t leader);
  bool deposes;  // the leader cannot go on
};

const Cut kCuts[] = {
    {"the leader alone", [](Network& n, size_t leader) { n.isolate(leader); }, true},
    {"a follower alone", [](Network& n, size_t leader) { n.isolate((leader + 1) % 3); }, false},
    {"the leader hears nobody",
     [](Network& n, size_t leader) { n.cut((leader + 1) % 3, leader), n.cut((leader + 2) % 3, leader); },
     true},
    {"nobody hears the leader",
     [](Network& n, size_t leader) { n.cut(leader, (leader + 1) % 3), n.cut(leader, (leader + 2) % 3); },
     true},
    {"the leader and a follower lose each other",
     [](Network& n, size_t leader) { n.cut_both(leader, (leader + 1) % 3); }, false},
    {"the followers lose each other",
     [](Network& n, size_t leader) { n.cut_both((leader + 1) % 3, (leader + 2) % 3); }, false},
};

// Clients reach all members all the time: the one that is cut off must not tell them old things.
TEST(Partition, AMajorityGoesOnAndNobodyReadsThePast) {
  if (const std::string why = Network::obstacle(); !why.empty()) GTEST_SKIP() << why;
  Network network(3);
  Cluster cluster(quorate(), {network.setup(0), network.setup(1), network.setup(2)});
  ASSERT_TRUE(cluster.start()) << cluster.log();
  // More patience than an election takes: who gives up just before it ends may go on to the member that is
  // cut off.
  Load load(cluster.endpoints(), {.patience = Millis(2500)});
  for (int round = 0; round < (kSoak ? 20 : 1); ++round) {
    for (const Cut& cut : kCuts) {
      SCOPED_TRACE(cut.name);
      ASSERT_TRUE(load.progress(100)) << cluster.log();
      const auto leader = cluster.leader();
      ASSERT_TRUE(leader) << cluster.log();
      const int64_t began = now_ns();
      cut.make(network, *leader);
      ASSERT_TRUE(load.progress(200)) << cluster.log();
      if (cut.deposes) {
        ASSERT_TRUE(wait_until(Millis(10000), [&] {
          const auto s = cluster.status((*leader + 1) % 3);
          return s && s->leader() != 0 && s->leader() != cluster.id(*leader);
        })) << cluster.log();
      }
      std::printf("%s: writing stopped for %ld ms\n", cut.name, load.longest_gap(began, Millis(500)).count());
      network.heal();
      ASSERT_TRUE(cluster.caught_up()) << cluster.log();
    }
  }
  load.stop();
  EXPECT_EQ(check_cluster(cluster, load), "") << cluster.log();
}

// ---- Power

// A file system in a file, whose power can be cut: what was not synced is gone.
class Disk {
 public:
  Disk(const std::string& folder, const std::string& image) : folder_(folder), image_(image) {
    std::filesystem::create_directories(folder);
  }
  ~Disk() { unmount(); }

  std::string make() {
    std::ofstream(image_).close();
    std::filesystem::resize_file(image_, uint64_t{512} << 20);
    const Ended made = run({{find_program("mkfs.ext4"), "-q", "-F", image_}, {}, {}});
    return made.code == 0 ? mount() : made.err;
  }
  std::string mount() {
    const Ended ended = run({{find_program("mount"), "-o", "loop", image_, folder_}, {}, {}});
    mounted_ = ended.code == 0;
    return ended.err;
  }
  // Everything written since the last sync is lost; from here on every access fails.
  bool cut_power() const {
    constexpr unsigned long kShutDown = _IOR('X', 125, uint32_t);
    uint32_t without_flushing = 2;
    const int fd = open(folder_.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    const bool done = fd >= 0 && ioctl(fd, kShutDown, &without_flushing) == 0;
    if (fd >= 0) close(fd);
    return done;
  }
  void unmount() {
    if (std::exchange(mounted_, false)) umount2(folder_.c_str(), 0);
  }

 private:
  const std::string folder_, image_;
  bool mounted_ = false;
};

std::string power_obstacle() {
  if (geteuid() != 0) return "only root can mount a disk";
  for (const char* tool : {"mkfs.ext4", "mount"})
    if (find_program(tool).empty()) return std::string(tool) + " is not on PATH";
  // Mounts that other processes copy would outlive the unmounting.
  if (unshare(CLONE_NEWNS) != 0 || mount("none", "/", nullptr, MS_REC | MS_PRIVATE, nullptr) != 0)
    return std::string("no mounts of our own: ") + std::strerror(errno);
  return "";
}

// What was heard after the power went is worth nothing: a disk that is shut down still takes bytes.
std::vector<Operation> heard_before(std::vector<Operation> history, int64_t moment) {
  for (Operation& o : history)
    if (o.end_ns >= moment) o.outcome = Operation::Outcome::kUnknown;
  return history;
}

std::string check_after_cut(Cluster& cluster, const Load& load, int64_t cut) {
  const auto status = cluster.status(0, Millis(10000));
  if (!status) return "no status";
  etcdserverpb::RangeRequest request;
  request.set_key("k");
  const auto answer = UnaryCaller(cluster[0].connect()).call("Range", request);
  if (!answer.status.ok()) return "cannot read: " + answer.status.error_message();
  std::vector<LoggedChange> log;
  const int64_t revision =
      static_cast<const etcdserverpb::RangeResponse&>(*answer.message).header().revision();
  if (std::string error = read_log(cluster[0].connect(), revision, &log); !error.empty()) return error;
  return check_history(heard_before(load.history(), cut), log);
}

TEST(Power, CutForAllAtOnceLosesNothingAcknowledged) {
  if (const std::string why = power_obstacle(); !why.empty()) GTEST_SKIP() << why;
  TempDir dir;
  for (int round = 0; round < (kSoak ? 50 : 2); ++round) {
    std::vector<std::unique_ptr<Disk>> disks;
    std::vector<ServerSetup> setups;
    for (int i = 0; i < 3; ++i) {
      const std::string place = dir / ("disk" + std::to_string(round) + "." + std::to_string(i));
      disks.push_back(std::make_unique<Disk>(place, place + ".image"));
      ASSERT_EQ(disks.back()->make(), "");
      setups.push_back({{"--data-dir", place + "/data"}, i == 1 ? "storage-leveldb" : "storage-rocksdb"});
    }
    Cluster cluster(quorate(), setups);
    ASSERT_TRUE(cluster.start()) << cluster.log();
    Load load(cluster.endpoints(),
              {.clients = 12, .pause = Millis(1), .seed = static_cast<uint64_t>(round) + 1});
    ASSERT_TRUE(load.progress(500 + 300 * static_cast<uint64_t>(round % 5))) << cluster.log();
    const int64_t cut = now_ns();
    std::vector<std::thread> cutters;
    std::atomic<int> done = 0;
    for (auto& disk : disks) cutters.emplace_back([&] { done += disk->cut_power() ? 1 : 0; });
    for (std::thread& t : cutters) t.join();
    ASSERT_EQ(done, 3) << std::strerror(errno);
    for (size_t i = 0; i < cluster.size(); ++i) cluster[i].kill9();
    load.stop();
    for (auto& disk : disks) {
      disk->unmount();
      ASSERT_EQ(disk->mount(), "");
    }
    ASSERT_TRUE(cluster.start()) << "round " << round << "\n" << cluster.log();
    EXPECT_EQ(check_after_cut(cluster, load, cut), "") << "round " << round << "\n" << cluster.log();
    for (size_t i = 0; i < cluster.size(); ++i) cluster[i].kill9();
  }
}

}  // namespace
}  // namespace quorate::test
