// Plugins that find libraries of their own by $ORIGIN.
#include "abi_fixture.h"

namespace quorate::host::test {
namespace {

class Origin : public AbiTest, public testing::WithParamInterface<std::string> {
 protected:
  Origin() {
    for (const char* name : {"/plugins", "/deps"}) {
      fs::create_directory(folder + name);
      chmod((folder + name).c_str(), 0755);
    }
    put(plugin_.path, contents_of(fixture("storage-" + GetParam())));
    put(outer_, contents_of(fixture("fixture-" + GetParam())));
    put(inner_, contents_of(fixture("fixture-inner")));
  }

  // In another process, because a library that is loaded stays, and would serve the next test.
  void expect_result(const std::string& pattern, void (*before_dlopen)(void*) = nullptr) {
    const auto load_and_print = [&] {
      Loader loader(nullptr);
      loader.before_dlopen = before_dlopen;
      loader.before_dlopen_argument = &plugin_.path;
      plugin::Ref<plugin::Engine> engine;
      fputs(loader.make(plugin_, &engine).text(), stderr);
      _exit(0);
    };
    EXPECT_EXIT(load_and_print(), testing::ExitedWithCode(0), pattern);
  }

  PluginRequest plugin_ = request(folder + "/plugins/plugin.so", "origin");
  const std::string outer_ = folder + "/deps/libfixture-" + GetParam() + ".so";
  const std::string inner_ = folder + "/deps/libfixture-inner.so";
};
INSTANTIATE_TEST_SUITE_P(, Origin, testing::Values("rpath", "runpath"),
                         [](const auto& test) { return test.param; });

TEST_P(Origin, TheCheckedCopyRunsWithItsLibraries) {
  const auto empty_the_file = [](void* path) { fs::resize_file(*static_cast<std::string*>(path), 0); };
  DescriptorInfo info;
  std::string sha256;
  ASSERT_TRUE(inspect_plugin(plugin_.path, &info, &sha256).ok());
  for (const std::string& pin : {std::string(), sha256}) {
    put(plugin_.path, contents_of(fixture("storage-" + GetParam())));
    plugin_.sha256 = pin;
    expect_result("its library says 42", empty_the_file);
  }
}

TEST_P(Origin, EachLibraryMustBeAsSafeAsThePlugin) {
  for (const std::string& library : {outer_, inner_}) {
    chmod(library.c_str(), 0646);
    expect_result("plugin.so: its library .* is not safe: " + library + " may be written by everyone");
    chmod(library.c_str(), 0644);
  }
  chmod((folder + "/deps").c_str(), 01777);
  expect_result("is not safe: .*/deps may be written by everyone");
}

TEST_P(Origin, AMissingLibraryIsNamed) {
  fs::remove(inner_);
  expect_result("cannot be loaded: libfixture-inner.so: cannot open shared object file");
}

}  // namespace
}  // namespace quorate::host::test
