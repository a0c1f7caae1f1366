#include "system/release/archive.h"

#include <gtest/gtest.h>

namespace quorate::test {

// Log segments are mostly zeros, which go into the archive as holes.
void pack(const TempDir& folder, const std::string& pattern, const std::string& archive) {
  const Ended packed = run({{find_program("sh"), "-ec",
                             R"(cd "$0"; find $1 -type f -size +64k -exec fallocate --dig-holes {} \;
                                tar --sparse --sort=name --owner=0 --group=0 --numeric-owner -czf "$2" $1)",
                             folder.path(), pattern, archive}},
                           Millis(120000));
  ASSERT_EQ(packed.code, 0) << packed.err;
}

void unpack(const std::string& archive, const TempDir& folder) {
  const Ended unpacked =
      run({{find_program("tar"), "--no-same-owner", "-xzf", archive, "-C", folder.path()}});
  ASSERT_EQ(unpacked.code, 0) << unpacked.err;
}

}  // namespace quorate::test
