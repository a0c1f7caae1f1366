// What every test binary takes beside GoogleTest's flags:
//   --rounds=N, --rounds N   QUORATE_ROUNDS for this run: of the kill -9 loop and of random histories
#include <gtest/gtest.h>

#include <cstdlib>
#include <cstring>
#include <string>

#include "support/case_selection.h"
#include "support/mutant.h"

namespace {

void take_rounds(int* argc, char** argv) {
  int kept = 1;
  for (int i = 1; i < *argc; ++i) {
    if (std::strncmp(argv[i], "--rounds=", 9) == 0) {
      setenv("QUORATE_ROUNDS", argv[i] + 9, 1);
    } else if (std::strcmp(argv[i], "--rounds") == 0 && i + 1 < *argc) {
      setenv("QUORATE_ROUNDS", argv[++i], 1);
    } else {
      argv[kept++] = argv[i];
    }
  }
  *argc = kept;
  argv[kept] = nullptr;
}

// These share the tests' rigs, but are no tests of this tree alone. They run when a filter names them.
constexpr char kOnRequest[] =
    // ./dev record
    "*WhenAsked:"
    // ./dev record --check
    "*.Etcd371AnswersAsRecorded*:*.OursAndEtcd371AnswerAlike:*.PrintTheSameAgainstEtcd371:"
    "Errors.AreThoseOfRpctypes:Vectors.*:"
    // ./dev measure, and scripts/soak.d
    "Benchmark.*:*.Benchmark*:Upgrade.*:MixedUpgrade.*:OriginUpgrade.*";

void leave_out_cases_on_request() {
  const std::string filter = GTEST_FLAG_GET(filter);
  if (filter == "*") GTEST_FLAG_SET(filter, std::string("-") + kOnRequest);
  if (filter.starts_with('-')) GTEST_FLAG_SET(filter, filter + ":" + kOnRequest);
}

}  // namespace

int main(int argc, char** argv) {
  testing::InitGoogleTest(&argc, argv);
  setenv("QUORATE_CPUS", "8", 0);  // as scripts/test-job does, for a binary that is run by hand
  take_rounds(&argc, argv);
  leave_out_cases_on_request();
  quorate::test::select_cases(argc, argv);
  quorate::test::plant_mutant();
  return RUN_ALL_TESTS();
}
