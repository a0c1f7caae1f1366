// scripts/lint-new and its place in CI, on a tiny project that has copies of our scripts and no git history.
#include <gtest/gtest.h>

#include <filesystem>

#include "support/process.h"

namespace quorate::test {
namespace {
namespace fs = std::filesystem;

const std::string kBadCpp = "inline bool same(int a) { return a == a; }\n";
const std::string kBadShell = "#!/bin/sh\necho $1\n";
const std::string kBadStyle = "import os\n";
const std::string kBadTypes = "#!/usr/bin/env python3\nnumber: int = 'text'\n";

class Lint : public testing::Test {
 protected:
  void SetUp() override {
    for (const char* file : {"dev", ".ci/run", ".clang-tidy", ".flake8", "CMakePresets.json",
                             "scripts/lint-new", "scripts/test-report"}) {
      write(file, "");
      fs::copy_file(fs::path(QUORATE_SOURCE_DIR) / file, root_ / file, fs::copy_options::overwrite_existing);
    }
    exempt("");
    configure("release", "-O2 -flto -ffat-lto-objects");
  }

  void write(const std::string& name, const std::string& text) {
    fs::create_directories((root_ / name).parent_path());
    write_text(root_ / name, text);
    fs::permissions(root_ / name, fs::perms::owner_all);
  }

  void exempt(const std::string& lines) {
    write("scripts/lint-exempt.txt", "dev\n.ci/run\nscripts/lint-new\nscripts/test-report\n" + lines);
  }

  void configure(const std::string& preset, const std::string& flags) {
    const std::string root = root_.string();
    write("build/" + preset + "/compile_commands.json",
          R"([{"file": ")" + root + R"(/core/new.cc", "command": "c++ -I)" + root + "/core " + flags +
              R"( -std=c++20 -Winvalid-pch -include cmake_pch.hxx -o new.o -c core/new.cc"}])");
  }

  Ended start(const std::string& script, std::vector<std::string> arguments = {}) {
    arguments.insert(arguments.begin(), root_ / script);
    return run({arguments, {"XDG_CACHE_HOME=" + folder_ / "cache", "QUORATE_PRESET=release"}},
               Millis(300000));
  }

  static bool printed(const Ended& ended, const std::string& text) {
    return ended.out.find(text) != std::string::npos;
  }

  const TempDir folder_;
  fs::path root_ = fs::canonical(folder_.path()) / "project";
};

TEST_F(Lint, AnErrorOfEachLanguageFailsInANewFileAndPassesInAnExemptOne) {
  const std::vector<std::pair<std::string, std::string>> bad_files = {
      {"core/new.cc", kBadCpp},
      {"core/unused.h", kBadCpp},
      {"tests/null_test.cc", "int f() {\n  int* p = nullptr;\n  return *p;\n}\n"},
      {"scripts/shell", kBadShell},
      {"tests/style.py", kBadStyle},
      {"scripts/types", kBadTypes}};
  std::string list;
  for (const auto& [name, text] : bad_files) {
    write(name, text);
    list.append(name).append("\n");
  }
  write("tests/types.py", kBadTypes);  // tests need no types
  const Ended failed = start("scripts/lint-new");
  EXPECT_EQ(failed.code, 1) << failed.err;
  for (const auto& [name, text] : bad_files)
    EXPECT_TRUE(printed(failed, name + ":")) << name << "\n" << failed.out;
  EXPECT_TRUE(printed(failed, " 6 with findings")) << failed.out;
  EXPECT_TRUE(printed(start("scripts/lint-new", {root_ / "scripts/shell"}), " 1 with findings"));

  exempt(list);
  const Ended passed = start("scripts/lint-new");
  EXPECT_EQ(passed.code, 0) << passed.out << passed.err;
}

TEST_F(Lint, AMovedFileStaysExemptAndItsNamesakeDoesNot) {
  exempt("scripts/old.sh\n");
  write("scripts/moved/old.sh", kBadShell);
  EXPECT_EQ(start("scripts/lint-new").code, 0);
  write("tests/old.sh", kBadShell);
  const Ended failed = start("scripts/lint-new");
  EXPECT_TRUE(printed(failed, "tests/old.sh:") && printed(failed, " 1 with findings")) << failed.out;
}

TEST_F(Lint, FindingsCountInNewHeadersOnly) {
  write("core/header.h", kBadCpp);
  write("core/new.cc", "#include <header.h>\n");
  exempt("core/header.h\n");
  EXPECT_EQ(start("scripts/lint-new").code, 0);
  exempt("");
  EXPECT_TRUE(printed(start("scripts/lint-new"), "core/header.h:"));
  // A file that does not compile was not checked.
  exempt("core/header.h\n");
  write("core/header.h", "#include \"missing.h\"\n");
  EXPECT_EQ(start("scripts/lint-new").code, 1);
}

TEST_F(Lint, TheCacheServesOtherCheckoutsAndPresetsUntilAnInputChanges) {
  write("core/inner.h", "\n");
  write("core/outer.h", "#include \"inner.h\"\n");
  write("core/new.cc", "#include \"outer.h\"\n#ifdef BAD\n" + kBadCpp + "#endif\n");
  EXPECT_TRUE(printed(start("scripts/lint-new"), " 0 from the cache, 0 with findings"));
  fs::rename(root_, root_.parent_path() / "other");
  root_.replace_filename("other");
  configure("dev", "-O1 -D_GLIBCXX_ASSERTIONS");
  const auto lint = [&] { return start("scripts/lint-new", {"--build", root_ / "build/dev"}); };
  EXPECT_TRUE(printed(lint(), " 1 from the cache, 0 with findings"));
  write(".clang-tidy", read_text(root_ / ".clang-tidy") + "# changed\n");
  EXPECT_TRUE(printed(lint(), " 0 from the cache, 0 with findings"));
  configure("dev", "-DBAD");
  EXPECT_EQ(lint().code, 1);
  configure("dev", "");
  write("core/inner.h", kBadCpp);
  EXPECT_EQ(lint().code, 1);
  EXPECT_EQ(lint().code, 1) << "findings are never cached";
}

TEST_F(Lint, AFindingFailsCi) {
  write("scripts/install-deps", "#!/bin/sh\n");
  write("console/check", "#!/bin/sh\n");
  write("CMakeLists.txt",
        "cmake_minimum_required(VERSION 3.25)\nproject(tiny NONE)\nenable_testing()\n"
        "add_test(NAME tiny COMMAND true)\n");
  const Ended passed = start(".ci/run");
  EXPECT_EQ(passed.code, 0) << passed.out << passed.err;
  EXPECT_TRUE(printed(passed, "\n1 passed, 0 failed, 0 skipped\n")) << passed.out;
  write("scripts/faulty", kBadShell);
  const Ended failed = start(".ci/run");
  EXPECT_EQ(failed.code, 1) << failed.err;
  EXPECT_TRUE(printed(failed, "scripts/faulty:")) << failed.out;
  EXPECT_EQ(start("dev", {"test"}).code, 0);
  fs::remove(root_ / "scripts/faulty");
  write("console/check", "#!/bin/sh\nexit 1\n");
  EXPECT_EQ(start(".ci/run").code, 1);
}

TEST_F(Lint, TheFilesOfAUnitShareOneRunThatLosesNoFinding) {
  const std::string unit = root_ / "build/release/unity/core.cc";
  write(unit, "#include \"core/a.cc\"\n#include \"core/b.cc\"\n");
  write("build/release/compile_commands.json",
        R"([{"file": ")" + unit + R"(", "command": "c++ -std=c++20"}])");
  int version = 0;
  const auto lint = [&](const std::string& second) {
    write("core/a.cc", "int a = " + std::to_string(++version) + ";\n");
    write("core/b.cc", "\n" + second);
    return start("scripts/lint-new");
  };
  EXPECT_TRUE(printed(lint(""), "2 new files in 1 runs, 0 from the cache, 0 with findings"));
  for (const char* finding :
       {kBadCpp.c_str(), "int f() { int* p = nullptr; return *p; }\n",
        "namespace n { int g(); } using n::g;\n", "int h(); void f() { int a = 0; a = h(); }\n"}) {
    const Ended failed = lint(finding);
    EXPECT_TRUE(printed(failed, "core/b.cc:2:") && printed(failed, " in 1 runs")) << finding << failed.out;
  }
}

}  // namespace
}  // namespace quorate::test
