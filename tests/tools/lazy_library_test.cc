#include "tools/common/lazy_library.h"

#include <gtest/gtest.h>

#include <stdexcept>

namespace quorate::test {
namespace {

TEST(LazyLibrary, AnErrorNamesWhatIsMissing) {
  const auto error_of = [](const char* library, const char* name) {
    try {
      tools::find_function(library, name);
    } catch (const std::runtime_error& error) {
      return std::string(error.what());
    }
    return std::string();
  };
  EXPECT_EQ(error_of("libcurl.so.4", "curl_easy_init"), "");
  EXPECT_PRED_FORMAT2(testing::IsSubstring, "curl_absent", error_of("libcurl.so.4", "curl_absent"));
  EXPECT_PRED_FORMAT2(testing::IsSubstring, "needs libabsent.so.1; install", error_of("libabsent.so.1", "f"));
}

}  // namespace
}  // namespace quorate::test
