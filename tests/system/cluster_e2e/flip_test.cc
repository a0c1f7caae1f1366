// One flipped bit in the files of one of three members: it never gives a wrong answer, and ten seconds after
// its start at the latest it answers everything, without an operator.
//
// Each round kills or stops a member drawn at random, changes one bit of its data directory, starts it, and
// asks it for all keys, serializable and linearizable, until both answers come. Where the bit is: in half of
// the rounds every byte is as likely as any other, in the other half every file is, so that small ones are
// met, too. What is nothing but zeros (space that the log has claimed) counts for neither.
//
//   build/release/bin/test_cluster_e2e --gtest_filter='*BitFlips*' --rounds 200
#include <fcntl.h>
#include <gtest/gtest.h>
#include <unistd.h>

#include <algorithm>
#include <cstdio>
#include <filesystem>
#include <map>
#include <optional>
#include <random>

#include "rpc.grpc.pb.h"
#include "support/cache_misses.h"
#include "support/cluster/cluster.h"
#include "support/cluster/load.h"
#include "support/cluster/rounds.h"
#include "support/sanitizer.h"

namespace quorate::test {
namespace {

namespace api = etcdserverpb;
namespace fs = std::filesystem;

constexpr Millis kLimit(kSanitized ? 50000 : 10000);
constexpr int kKeys = 80;
constexpr size_t kBlock = 512;

struct Place {
  std::string file;  // below the data directory
  size_t offset = 0;
};

// By what a file is to its owner, not by its number.
std::string kind_of(const std::string& file) {
  const std::string name = fs::path(file).filename();
  if (name.ends_with(".wal")) return "log";
  if (name.ends_with(".sst") || name.ends_with(".ldb")) return "table";
  if (name.ends_with(".log")) return "engine's log";
  for (const char* known : {"MANIFEST", "OPTIONS", "CURRENT", "IDENTITY", "LOG"})
    if (name.starts_with(known)) return known;
  return name;
}

// The blocks of a file that hold anything.
std::vector<size_t> used_blocks(const std::string& bytes) {
  std::vector<size_t> used;
  for (size_t at = 0; at < bytes.size(); at += kBlock) {
    const std::string_view block = std::string_view(bytes).substr(at, kBlock);
    if (block.find_first_not_of('\0') != block.npos) used.push_back(at);
  }
  return used;
}

class Flipper {
 public:
  explicit Flipper(uint64_t seed) : random_(seed) {}

  uint64_t below(uint64_t n) { return random_() % n; }

  Place flip(const std::string& directory) {
    std::vector<std::pair<std::string, std::vector<size_t>>> files;
    size_t blocks = 0;
    for (const auto& entry : fs::recursive_directory_iterator(directory)) {
      if (!entry.is_regular_file()) continue;
      files.emplace_back(entry.path(), used_blocks(read_text(entry.path())));
      blocks += files.back().second.size();
      if (files.back().second.empty()) files.pop_back();
    }
    std::sort(files.begin(), files.end());
    size_t file = below(files.size()), block = below(files[file].second.size());
    if (below(2) == 0) {
      for (file = 0, block = below(blocks); block >= files[file].second.size(); ++file)
        block -= files[file].second.size();
    }
    const std::string& path = files[file].first;
    const size_t begin = files[file].second[block];
    const size_t size = std::min<size_t>(kBlock, fs::file_size(path) - begin);
    const Place place{fs::relative(path, directory), begin + below(size)};
    change(path, place.offset, static_cast<char>(1 << below(8)));
    return place;
  }

 private:
  static void change(const std::string& path, size_t offset, char mask) {
    const int file = ::open(path.c_str(), O_RDWR | O_CLOEXEC);
    char byte = 0;
    const auto at = static_cast<off_t>(offset);
    EXPECT_EQ(::pread(file, &byte, 1, at), 1) << path;
    byte = static_cast<char>(byte ^ mask);
    EXPECT_EQ(::pwrite(file, &byte, 1, at), 1) << path;
    ::close(file);
  }
  std::mt19937_64 random_;
};

class BitFlips : public testing::TestWithParam<const char*> {
 protected:
  BitFlips() : cluster_(quorate(), std::vector<ServerSetup>(3, setup())) {}

  static ServerSetup setup() {
    // Tables soon, and reads from them.
    return {{"--snapshot-count", "50", "--cache-bytes", "4096"}, GetParam(), {}};
  }

  void put(size_t through, int key, const std::string& value) {
    grpc::ClientContext context;
    context.set_deadline(std::chrono::system_clock::now() + kLimit);
    context.set_wait_for_ready(true);
    api::PutRequest request;
    request.set_key("key" + std::to_string(key));
    request.set_value(value);
    api::PutResponse response;
    const grpc::Status status = stubs_[through]->Put(&context, request, &response);
    ASSERT_TRUE(status.ok()) << status.error_message() << "\n" << cluster_.log();
  }

  // Every key as this member has it, in bytes; none: it does not answer, or with an error.
  std::optional<std::string> read(size_t member, bool serializable) {
    grpc::ClientContext context;
    context.set_deadline(std::chrono::system_clock::now() + Millis(1000));
    context.set_wait_for_ready(true);
    api::RangeRequest request;
    request.set_key(std::string(1, '\0'));
    request.set_range_end(std::string(1, '\0'));
    request.set_serializable(serializable);
    api::RangeResponse response;
    last_ = stubs_[member]->Range(&context, request, &response);
    if (!last_.ok()) return {};
    response.clear_header();
    return response.SerializeAsString();
  }

  // Asks a member until it answers both ways; how long that took.
  void check(size_t member, int64_t began, Millis* took) {
    bool right = true;
    const auto asks = [&](bool serializable) {
      const std::optional<std::string> got = read(member, serializable);
      right = right && (!got || *got == expected_);
      return got.has_value();
    };
    const bool serves = wait_until(kLimit, [&] {
      const bool old = asks(true);
      return (asks(false) && old) || !right;
    });
    *took = Millis((now_ns() - began) / 1'000'000);
    ASSERT_TRUE(right) << "a wrong answer after " << took->count() << " ms\n" << cluster_.log();
    ASSERT_TRUE(serves) << cluster_.name(member) << " answers: " << last_.error_message() << "\n"
                        << cluster_.log();
  }

  void round(int number, Flipper& flipper) {
    for (int i = 0; i < 20; ++i)
      put(flipper.below(3), static_cast<int>(flipper.below(kKeys)), std::string(100 + number, 'v'));
    ASSERT_TRUE(cluster_.caught_up()) << cluster_.log();
    const size_t victim = flipper.below(3), other = (victim + 1) % 3;
    const std::optional<std::string> all = read(other, false);
    ASSERT_TRUE(all) << last_.error_message();
    expected_ = *all;
    Millis took(0);
    check(victim, now_ns(), &took);  // it still does what it did after the round before
    if (HasFatalFailure()) return;
    const bool kills = flipper.below(2) == 0;
    if (kills)
      cluster_[victim].kill9();
    else
      ASSERT_EQ(cluster_[victim].stop(), 0) << cluster_[victim].log();
    const Place place = flipper.flip(cluster_[victim].data_dir());
    SCOPED_TRACE(cluster_.name(victim) + (kills ? " killed, " : " stopped, ") + place.file + " at " +
                 std::to_string(place.offset));
    const int64_t began = now_ns();
    cluster_[victim].launch();
    check(victim, began, &took);
    if (HasFatalFailure()) return;
    times_[kind_of(place.file)].push_back(took);
    times_["all"].push_back(took);
  }

  Cluster cluster_;
  std::vector<std::unique_ptr<api::KV::Stub>> stubs_;
  std::string expected_;
  grpc::Status last_;
  std::map<std::string, std::vector<Millis>> times_;  // until it served, by kind of file
};

TEST_P(BitFlips, AMemberServesAgainAndIsNeverWrong) {
  ASSERT_TRUE(cluster_.start()) << cluster_.log();
  for (size_t i = 0; i < 3; ++i) stubs_.push_back(api::KV::NewStub(cluster_[i].connect()));
  for (int i = 0; i < kKeys; ++i) {
    put(static_cast<size_t>(i % 3), i, std::string(100, 'v'));
    if (HasFatalFailure()) return;
  }
  Flipper flipper(seed());
  const int count = rounds(5, 200);
  for (int i = 0; i < count && !HasFatalFailure(); ++i) {
    SCOPED_TRACE("round " + std::to_string(i) + ", seed " + std::to_string(seed()));
    round(i, flipper);
  }
  double misses = 0;
  for (size_t i = 0; i < 3; ++i) misses += cache_misses_at(cluster_[i].client_url());
  EXPECT_GT(misses, 0);
  for (auto& [kind, times] : times_) {
    std::sort(times.begin(), times.end());
    std::printf("%s, %-12s %4zu bits: served after %s\n", GetParam(), kind.c_str(), times.size(),
                percentiles(times).c_str());
  }
}

INSTANTIATE_TEST_SUITE_P(Of, BitFlips, testing::Values("storage-rocksdb", "storage-leveldb"),
                         [](const auto& info) { return std::string(info.param + sizeof "storage-" - 1); });

}  // namespace
}  // namespace quorate::test
