// Parts of log messages that some tests expect and others expect to be absent. Both kinds use these
// constants, so that rewording a message fails the former instead of silently passing the latter.
#pragma once

namespace quorate::test {

inline constexpr char kLogSteppingDown[] = "stepping down as leader";
inline constexpr char kLogNoMajorityAgrees[] = "no majority agrees";

}  // namespace quorate::test
