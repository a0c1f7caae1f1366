// A shipped engine as the target of the checker's harness, inside a test.
#pragma once

#include <gtest/gtest.h>

#include "support/plugin_host.h"
#include "support/process.h"
#include "tools/check/storage/checks.h"

namespace quorate::check {

struct Engine {
  explicit Engine(const std::string& name, Options options = {}) {
    const plugin::Descriptor* loaded = &test::load_plugin(test::plugin_path(QUORATE_BINARY_DIR, name));
    target.descriptor = [loaded] { return loaded; };
    target.capabilities = loaded->capabilities;
    target.options = std::move(options);
    target.directory = directory.path();
  }
  test::TempDir directory;
  Target target;
};

inline std::string suite_name(const testing::TestParamInfo<std::string>& info) {
  return info.param.substr(info.param.find('-') + 1);
}

}  // namespace quorate::check
