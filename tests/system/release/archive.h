// The archives in testdata/. A failure fails the test.
#pragma once

#include "support/process.h"

namespace quorate::test {

// `pattern` is expanded by a shell in `folder`.
void pack(const TempDir& folder, const std::string& pattern, const std::string& archive);
void unpack(const std::string& archive, const TempDir& folder);

}  // namespace quorate::test
