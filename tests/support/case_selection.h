// Divides the cases of one binary among the jobs of cmake/QuorateTest.cmake.
#pragma once

namespace quorate::test {

// Narrows GoogleTest's filter by these flags. Call it after InitGoogleTest(). PATTERNS are separated by
// colons.
//   --only=PATTERNS, --except=PATTERNS
//   --shard=I/N   of the cases that remain, the I-th of every N
//   --soak-cases  only those of tests/soak-cases.txt. Otherwise they need QUORATE_SOAK, or a filter that
//   names them
// Unlike GoogleTest's variables, flags do not reach the programs that a test starts.
void select_cases(int argc, char** argv);

}  // namespace quorate::test
