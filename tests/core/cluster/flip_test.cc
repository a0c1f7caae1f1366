// One flipped bit anywhere in a member's data directory: the member never answers with a wrong value, and it
// serves again within ten seconds, without an operator.
//
// Every run takes a few blocks drawn from a fixed seed; QUORATE_SOAK=1 takes one bit in every 512-byte block.
#include <cstdlib>

#include "core/cluster/rig_test.h"

namespace quorate::test {
namespace {

constexpr uint64_t kBlock = 512;
constexpr int kKeys = 60;

struct Place {
  std::string path;
  uint64_t offset = 0;
  uint64_t bytes = 0;  // the last block of a file may be shorter
};

class FlipTest : public RigTest {
 protected:
  static std::string key(int i) { return "key" + std::to_string(i); }
  static std::string value(int i) {
    return std::string(200, static_cast<char>('a' + i % 26)) + std::to_string(i);
  }

  static void blocks_below(FaultFiles& files, const std::string& directory, std::vector<Place>* out) {
    for (const std::string& name : files.names(directory)) {
      const std::string path = directory + "/" + name;
      plugin::FileStat stat;
      ASSERT_TRUE(files.stat(path.c_str(), &stat).ok());
      if (stat.is_directory != 0) {
        blocks_below(files, path, out);
        continue;
      }
      for (uint64_t offset = 0; offset < stat.size; offset += kBlock)
        out->push_back({path, offset, std::min(kBlock, stat.size - offset)});
    }
  }

  // The member starts from a copy of its disk with that one bit changed.
  void check(size_t one, FaultFiles& disk, const Place& place, Dice& dice) {
    const uint64_t offset = place.offset + dice.below(place.bytes);
    const auto bit = static_cast<uint32_t>(dice.below(8));
    SCOPED_TRACE(place.path + " at " + std::to_string(offset) + ", bit " + std::to_string(bit));
    rig.member(one).files = disk.clone();
    rig.member(one).files->flip_bit(place.path, offset, bit);
    const plugin::Status started = rig.start(one);
    ASSERT_TRUE(started.ok()) << started.text();
    ASSERT_TRUE(runs_until([&] { return rig.member(one).ready; }, 10 * kSecond))
        << rig.member(one).fatal << "\n"
        << rig.logs();
    for (int i = 0; i < kKeys; i += 7) {
      std::string got = get(one, key(i), true);
      if (last_code != api::GrpcCode::kOk) {  // it has found the damage: then it heals
        ASSERT_TRUE(runs_until([&] { return get(one, key(i)) == value(i); }, 10 * kSecond)) << last_text;
        got = get(one, key(i), true);
      }
      ASSERT_EQ(got, value(i)) << last_text;
    }
    rig.kill(one);
  }
};

TEST_F(FlipTest, ABitAnywhereOnTheDiskDoesNoHarm) {
  start_all();
  for (int i = 0; i < kKeys; ++i) ASSERT_TRUE(put(i % 3, key(i), value(i)));
  rig.time.run_for(8 * kSecond);  // the engine has synced
  const size_t one = (rig.leader() + 1) % 3;
  rig.kill(one);
  plugin::Ref<FaultFiles> disk = rig.member(one).files->clone();
  std::vector<Place> places;
  blocks_below(*disk, "/data", &places);
  ASSERT_GT(places.size(), 100u);
  ASSERT_LE(places.size() * kBlock, 2u << 20);
  Dice dice(17);
  const bool all = std::getenv("QUORATE_SOAK") != nullptr;
  const size_t step = all ? 1 : places.size() / 60;
  for (size_t i = all ? 0 : dice.below(step); i < places.size() && !HasFatalFailure(); i += step)
    check(one, *disk, places[i], dice);
}

}  // namespace
}  // namespace quorate::test
