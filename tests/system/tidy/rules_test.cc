// Every rule must be able to fail: each is fed something that breaks it, and something close that does not.
#include "system/tidy/rules.h"

#include <gtest/gtest.h>

#include <cstdlib>
#include <filesystem>
#include <fstream>

namespace quorate::tidy {
namespace {

using Check = Findings (*)(const Tree&);

// What `check` says about a tree of this one file.
Findings judge(Check check, std::string path, std::string content) {
  Tree tree;
  tree.add(std::move(path), std::move(content));
  return check(tree);
}

::testing::AssertionResult refuses(Check check, const std::string& path, const std::string& content,
                                   size_t line = 1) {
  Findings findings = judge(check, path, content);
  if (findings.empty()) return ::testing::AssertionFailure() << path << " passes: " << content;
  if (findings[0].line != line)
    return ::testing::AssertionFailure() << "wrong line: " << describe(findings[0]);
  return ::testing::AssertionSuccess();
}

::testing::AssertionResult accepts(Check check, const std::string& path, const std::string& content) {
  Findings findings = judge(check, path, content);
  if (findings.empty()) return ::testing::AssertionSuccess();
  return ::testing::AssertionFailure() << describe(findings[0]);
}

TEST(CodeOf, BlanksCommentsAndLiteralsButNoCode) {
  EXPECT_EQ(code_of("a // b\nc"), "a     \nc");
  EXPECT_EQ(code_of("a /* b\n */ c"), "a     \n    c");
  EXPECT_EQ(code_of("f(\"x\\\"y\", 'z', '\\'')"), "f(      ,    ,     )");
  EXPECT_EQ(code_of("R\"q(a\"b)q\" + 1'000 + u8\"x\""), "R          + 1'000 + u8   ");
  EXPECT_EQ(code_of("#include \"a.h\"  // why"), "#include \"a.h\"        ");
}

TEST(Layering, CoreKnowsNoBackendAndNoHostLibrary) {
  const char* path = "core/src/raft/log.cc";
  for (const char* name :
       {"grpcpp/grpcpp.h", "google/protobuf/message.h", "rocksdb/db.h", "leveldb/db.h", "openssl/ssl.h",
        "boost/asio.hpp", "boost/dll.hpp", "toml++/toml.h", "yaml-cpp/yaml.h", "spdlog/spdlog.h",
        "nghttp2/nghttp2.h", "dlfcn.h", "unistd.h", "sys/stat.h", "thread", "fstream", "boost/thread.hpp"})
    EXPECT_TRUE(refuses(check_layering, path, "\n#include <" + std::string(name) + ">\n", 2)) << name;
  for (const char* name : {"vector", "boost/uuid/detail/sha1.hpp", "boost/intrusive/list.hpp",
                           "cereal/cereal.hpp", "nmmintrin.h"})
    EXPECT_TRUE(accepts(check_layering, path, "#include <" + std::string(name) + ">\n")) << name;
  EXPECT_TRUE(accepts(check_layering, path, "// #include <dlfcn.h>\n"));
  EXPECT_TRUE(accepts(check_layering, path, "#include <quorate/plugin/base.h>\n"));
  EXPECT_TRUE(refuses(check_layering, path, "#  include <rocksdb/db.h>\n"));
  EXPECT_TRUE(accepts(check_layering, "core/src/runtime/posix_files.cc", "#include <unistd.h>\n"));
  EXPECT_TRUE(refuses(check_layering, "core/src/runtime/posix_files.cc", "#include <dlfcn.h>\n"));
  EXPECT_TRUE(refuses(check_layering, "core/src/runtime/files.cc", "#include <unistd.h>\n"));
  EXPECT_TRUE(refuses(check_layering, path, "#include \"leveldb/db.h\"\n"));
}

TEST(Folders, AFolderIncludesOnlyThoseBelowIt) {
  const char* service = "core/src/server/services/kv.cc";
  EXPECT_TRUE(refuses(check_folders, service, "#include \"server/server.h\"\n"));
  EXPECT_TRUE(accepts(check_folders, service, "#include \"server/rpc/call.h\"\n"));
  EXPECT_TRUE(refuses(check_folders, "core/src/server/state/txn.cc", "#include \"server/rpc/call.h\"\n"));
  EXPECT_TRUE(refuses(check_folders, "libs/io/net/net.cc", "#include \"libs/settings/config.h\"\n"));
  EXPECT_TRUE(accepts(check_folders, "host/main.cc", "#include \"libs/settings/config.h\"\n"));
  EXPECT_TRUE(refuses(check_folders, "host/misc/a.cc", "", 0));
}

TEST(Components, DoNotKnowWhatDrivesThem) {
  const char* component = "core/src/server/replication/pipeline/a.h";
  for (const char* code : {"Replication& r;", "friend class A;", "#include \"server/replication/cluster.h\""})
    EXPECT_TRUE(refuses(check_components, component, code));
  EXPECT_TRUE(refuses(check_components, "core/src/server/leases/a.cc", "class Server;"));
  EXPECT_TRUE(accepts(check_components, component, "ClusterId id;  // of the Cluster"));
  EXPECT_TRUE(accepts(check_components, "core/src/server/replication/cluster.h", "Pipeline& p;"));
}

TEST(Components, OfFlowControlKnowNeitherCallsNorSockets) {
  const char* file = "core/src/flow/a.h";
  for (const char* code : {"Call& call;", "friend class A;", "#include \"api/errors.h\""})
    EXPECT_TRUE(refuses(check_components, file, code)) << code;
  EXPECT_TRUE(accepts(check_components, file, "#include \"quorate/runtime.h\"\n#include <array>"));
}

TEST(Components, HandlersChooseNoRoute) {
  for (const char* code : {"h.must_proxy();", "relay(call);", "r.upstream();", "e == member_is_behind();"})
    EXPECT_TRUE(refuses(check_components, "core/src/server/services/a/b.cc", code)) << code;
  EXPECT_TRUE(accepts(check_components, "core/src/server/rpc/a.cc", "relay(call); e = member_is_behind();"));
}

TEST(Components, OnlyTheSettingsReadFlagsByName) {
  const char* code = "config.values.text(name);";
  EXPECT_TRUE(refuses(check_components, "host/start.cc", code));
  EXPECT_TRUE(refuses(check_components, "libs/offline/a.cc", code));
  EXPECT_TRUE(accepts(check_components, "libs/settings/a.cc", code));
}

TEST(Components, KvHandlersStayShort) {
  const char* file = "core/src/server/services/kv.cc";
  EXPECT_TRUE(refuses(check_components, file, std::string(150, '\n'), 150));
  EXPECT_TRUE(accepts(check_components, file, std::string(149, '\n')));
  EXPECT_TRUE(accepts(check_components, "core/src/server/services/kv/a.cc", std::string(150, '\n')));
}

TEST(Components, DoNotReplaceTheStore) {
  EXPECT_TRUE(refuses(check_components, "core/src/server/rpc/a.h", "ReplaceableState& state;"));
  EXPECT_TRUE(accepts(check_components, "core/src/server/repair.h", "ReplaceableState& state;"));
}

TEST(Components, OfWatchesHaveFriendsOnlyInTheirOwnFile) {
  const char* file = "core/src/watch/a.h";
  for (const char* code : {"Hub& hub;", "friend class B;\nclass B;", "friend void f();"})
    EXPECT_TRUE(refuses(check_components, file, code)) << code;
  EXPECT_TRUE(accepts(check_components, file, "class A {\nclass B {\nfriend class A;\n};\n};"));
}

TEST(Folders, HoldAnyNumberOfSourceFiles) {
  Tree tree;
  for (int i = 0; i < 100; ++i) tree.add("core/src/raft/" + std::to_string(i) + ".cc", "");
  EXPECT_TRUE(check_folders(tree).empty());
}

TEST(Layering, ToolsUseLibrariesAndNotTheHost) {
  const auto include = [](const std::string& name) { return "#include \"" + name + "\"\n"; };
  for (const char* name : {"tools/ctl/offline.h", "client/internal/reason.h", "tools/common/curl.h"})
    EXPECT_TRUE(accepts(check_layering, "tools/ctl/a/b.cc", include(name))) << name;
  for (const char* name : {"libs/io/net/net.h", "client/src/retry.h", "tools/check/suite.h", "curl/curl.h"})
    EXPECT_TRUE(refuses(check_layering, "tools/ctl/a/b.cc", include(name))) << name;
  for (const char* path : {"tools/bench/a.cc", "libs/offline/a.cc", "plugins/auth-jwt/a.cc", "core/src/a.cc"})
    EXPECT_TRUE(refuses(check_layering, path, include("host/plugins/plugins.h"))) << path;
  for (const char* path : {"plugins/auth-jwt/a.cc", "core/src/a.cc"})
    EXPECT_TRUE(refuses(check_layering, path, include("libs/io/log/log.h"))) << path;
  EXPECT_TRUE(refuses(check_layering, "tools/common/a.cc", include("tools/ctl/text.h")));
  EXPECT_TRUE(refuses(check_layering, "host/main.cc", include("tools/common/hex.h")));
  EXPECT_TRUE(refuses(check_layering, "host/start.cc", include("server/disk/data_dir.h")));
  EXPECT_TRUE(accepts(check_layering, "host/start.cc", include("quorate/offline.h")));
  const char* build = "tools/ctl/CMakeLists.txt";
  EXPECT_TRUE(accepts(check_layering, build, "target_link_libraries(a quorate_offline)\n"));
  EXPECT_TRUE(refuses(check_layering, build, "target_link_libraries(a quorate_host)\n"));
  EXPECT_TRUE(refuses(check_layering, build, "add_library(a ../../tests/support/a.cc)\n"));
}

TEST(Layering, TheClientKeepsGrpcInOneFile) {
  const char* header = "client/include/quorate/client/client.h";
  EXPECT_TRUE(accepts(check_layering, "client/src/channel.cc", "#include <grpcpp/grpcpp.h>\n"));
  EXPECT_TRUE(refuses(check_layering, "client/src/watch.cc", "#include <grpcpp/grpcpp.h>\n"));
  EXPECT_TRUE(refuses(check_layering, "client/src/watch.cc", "#include \"base/assert.h\"\n"));
  EXPECT_TRUE(accepts(check_layering, "client/src/tls.cc", "#include \"libs/x509/chain.h\"\n"));
  EXPECT_TRUE(refuses(check_layering, header, "#include \"libs/x509/chain.h\"\n"));
  EXPECT_TRUE(refuses(check_layering, "plugins/auth-jwt/a.cc", "#include \"libs/x509/chain.h\"\n"));
  EXPECT_TRUE(refuses(check_layering, "libs/x509/chain.cc", "#include \"quorate/plugin/base.h\"\n"));
  EXPECT_TRUE(accepts(check_layering, header, "#include \"quorate/client/status.h\"\n"));
  EXPECT_TRUE(refuses(check_layering, header, "#include \"quorate/client/proto/rpc.pb.h\"\n"));
}

TEST(Layering, TheCheckerNeedsNoBackendAndNoTestFramework) {
  const char* path = "tools/check/storage/suite.cc";
  EXPECT_TRUE(refuses(check_layering, path, "#include <rocksdb/db.h>\n"));
  EXPECT_TRUE(refuses(check_layering, path, "#include <gtest/gtest.h>\n"));
  EXPECT_TRUE(refuses(check_layering, path, "#include \"support/fake_connection.h\"\n"));
  EXPECT_TRUE(accepts(check_layering, path, "#include \"tools/check/storage/fault_files.h\"\n"));
}

TEST(Layering, TheSdkIsSelfContained) {
  const char* path = "core/include/quorate/plugin/base.h";
  EXPECT_TRUE(refuses(check_layering, path, "#include \"quorate/runtime.h\"\n"));
  EXPECT_TRUE(refuses(check_layering, path, "#include <boost/uuid/uuid.hpp>\n"));
  EXPECT_TRUE(accepts(check_layering, path, "#include <atomic>\n#include \"quorate/plugin/host.h\"\n"));
}

TEST(Layering, APluginSeesTheSdkAndItsBackend) {
  const char* rocks = "plugins/storage-rocksdb/plugin.cc";
  EXPECT_TRUE(
      accepts(check_layering, rocks, "#include <rocksdb/db.h>\n#include <quorate/plugin/storage.h>\n"));
  EXPECT_TRUE(refuses(check_layering, rocks, "#include <leveldb/db.h>\n"));
  EXPECT_TRUE(refuses(check_layering, rocks, "#include \"quorate/runtime.h\"\n"));
  EXPECT_TRUE(refuses(check_layering, rocks, "#include \"base/assert.h\"\n"));
  EXPECT_TRUE(refuses(check_layering, rocks, "#include <spdlog/spdlog.h>\n"));
  EXPECT_TRUE(refuses(check_layering, rocks, "#include <dlfcn.h>\n"));
  const char* grpc = "plugins/transport-grpc/session.cc";
  EXPECT_TRUE(accepts(check_layering, grpc, "#include <nghttp2/nghttp2.h>\n#include \"session.h\"\n"));
  EXPECT_TRUE(refuses(check_layering, grpc, "#include <sys/socket.h>\n"));
  EXPECT_TRUE(refuses(check_layering, grpc, "#include <grpcpp/grpcpp.h>\n"));
  EXPECT_TRUE(refuses(check_layering, grpc, "#include <boost/asio.hpp>\n"));
}

TEST(Layering, OnlyTransportsAndAuthPluginsShareTheCommonFolder) {
  EXPECT_TRUE(accepts(check_layering, "plugins/transport-tcp/a.h", "#include \"common/deadlines.h\""));
  EXPECT_TRUE(refuses(check_layering, "plugins/storage-lmdb/a.h", "#include \"common/deadlines.h\""));
  for (const char* line :
       {"#include \"transport-tcp/call.h\"", "#include \"base/assert.h\"", "#include <nghttp2/nghttp2.h>"})
    EXPECT_TRUE(refuses(check_layering, "plugins/common/a.h", line)) << line;
}

TEST(Layering, TheHostAndTheToolsKeepToTheirLibraries) {
  EXPECT_TRUE(
      accepts(check_layering, "host/src/main.cc", "#include <boost/asio.hpp>\n#include <toml++/toml.h>\n"));
  EXPECT_TRUE(refuses(check_layering, "host/src/main.cc", "#include <rocksdb/db.h>\n"));
  EXPECT_TRUE(accepts(check_layering, "host/sha256.cc", "#include <openssl/evp.h>\n"));
  EXPECT_TRUE(refuses(check_layering, "host/tls.cc", "#include <openssl/ssl.h>\n"));
  EXPECT_TRUE(accepts(check_layering, "tools/ctl/main.cc", "#include <grpcpp/grpcpp.h>\n"));
  EXPECT_TRUE(refuses(check_layering, "tools/ctl/main.cc", "#include <boost/asio.hpp>\n"));
}

TEST(IncludesExist, FindsWhatIsMissingAndRespectsWhoMaySeeWhat) {
  Tree tree;
  tree.add("core/src/wal/log.h", "");
  tree.add("core/src/wal/log.cc", "#include \"wal/log.h\"\n#include \"log.h\"\n");
  tree.add("tests/wire/kv.proto", "");
  tree.add("tests/wire/kv_test.cc", "#include \"kv.grpc.pb.h\"\n#include \"wal/log.h\"\n");
  EXPECT_TRUE(check_includes_exist(tree).empty());
  tree.add("plugins/storage-x/plugin.cc", "#include \"wal/log.h\"\n");
  tree.add("host/a.cc", "\n#include <quorate/none.h>\n");
  Findings findings = check_includes_exist(tree);
  ASSERT_EQ(findings.size(), 2u);
  EXPECT_EQ(describe(findings[0]), "plugins/storage-x/plugin.cc:1: include-exists: no such file: wal/log.h");
  EXPECT_EQ(findings[1].line, 2u);
}

TEST(BannedCode, AssertsRegexesAndUnboundedCalls) {
  EXPECT_TRUE(refuses(check_banned_code, "host/a.cc", "\nassert(x);\n", 2));
  EXPECT_TRUE(refuses(check_banned_code, "host/a.cc", "#ifdef NDEBUG\n"));
  EXPECT_TRUE(refuses(check_banned_code, "host/a.cc", "std::regex r;\n"));
  EXPECT_TRUE(refuses(check_banned_code, "host/a.cc", "#include <regex>\n"));
  EXPECT_TRUE(refuses(check_banned_code, "host/a.cc", "sprintf(a, b);\n"));
  EXPECT_TRUE(refuses(check_banned_code, "host/a.cc", "buggify_decides = f;\n"));
  EXPECT_TRUE(accepts(check_banned_code, "tests/a.cc", "buggify_decides = f;\n"));
  EXPECT_TRUE(accepts(check_banned_code, "host/a.cc",
                      "static_assert(1);\nQUORATE_ASSERT(a, \"assert(b)\");\nsnprintf(a);  // NDEBUG\n"));
}

TEST(CorePurity, NoThreadsTimeRandomnessOrFiles) {
  for (const char* code : {"std::thread t;", "std::chrono::steady_clock::now();", "auto t = time(nullptr);",
                           "return std::time(nullptr);", "::time(0);", "x = rand();", "std::random_device d;",
                           "fopen(p, m);", "std::ofstream o;", "getenv(n);", "clock_gettime(c, &t);"}) {
    EXPECT_TRUE(refuses(check_core_purity, "core/src/a.cc", code)) << code;
    EXPECT_TRUE(accepts(check_core_purity, "host/a.cc", code)) << code;
    EXPECT_TRUE(accepts(check_core_purity, "core/src/runtime/posix_a.cc", code)) << code;
  }
  for (const char* code : {"clock.time();", "clock->time();", "x = random(9);", "uint64_t time() const;",
                           "Status open(int x);", "Clock::time();", "// steady_clock", "s.open(x);",
                           "auto time = 3;", "timeout(3);", "std::chrono::milliseconds m;"})
    EXPECT_TRUE(accepts(check_core_purity, "core/src/a.cc", code)) << code;
}

TEST(Headers, GuardCommentAndNoUsingNamespace) {
  EXPECT_TRUE(refuses(check_headers, "host/a.h", "int x;\n"));
  EXPECT_TRUE(refuses(check_headers, "host/a.h", "#pragma once\nusing namespace std;\n", 2));
  EXPECT_TRUE(refuses(check_headers, "core/include/quorate/a.h", "#pragma once\n// late\n"));
  EXPECT_TRUE(accepts(check_headers, "core/include/quorate/a.h", "// What it is.\n#pragma once\n"));
  EXPECT_TRUE(accepts(check_headers, "host/a.cc", "using namespace std;\n"));
}

TEST(Sizes, LinesAndColumns) {
  std::string lines;
  for (int i = 0; i < 800; ++i) lines += "x\n";
  EXPECT_TRUE(accepts(check_sizes, "host/a.cc", lines));
  EXPECT_TRUE(refuses(check_sizes, "host/a.cc", lines + "x\n", 0));
  EXPECT_TRUE(accepts(check_sizes, "host/a.cc", std::string(120, 'x') + "\n"));
  EXPECT_TRUE(refuses(check_sizes, "host/a.cc", "\n" + std::string(121, 'x') + "\n", 2));
  std::string umlauts;
  for (int i = 0; i < 120; ++i) umlauts += "\xc3\xa4";
  EXPECT_TRUE(accepts(check_sizes, "host/a.cc", umlauts));
  EXPECT_TRUE(accepts(check_sizes, "tests/raft/a.txt", std::string(300, 'x')));
  EXPECT_TRUE(refuses(check_sizes, "dev", "#!/bin/sh\n" + std::string(121, 'x'), 2));
}

TEST(Blanks, TabsTrailingBlanksAndTheLastNewline) {
  EXPECT_TRUE(refuses(check_blanks, "a.cc", "x\n\ty\n", 2));
  EXPECT_TRUE(refuses(check_blanks, "a.md", "x \n"));
  EXPECT_TRUE(refuses(check_blanks, "a.toml", "x\r\n"));
  EXPECT_TRUE(refuses(check_blanks, "a.cc", "x"));
  EXPECT_TRUE(accepts(check_blanks, "a.cc", "  x y\n\n"));
  EXPECT_TRUE(accepts(check_blanks, "tests/data.txt", "x\t \n"));
}

TEST(Words, UnfinishedWorkAndPathsOfOneMachine) {
  const std::string later = std::string("TO") + "DO";
  EXPECT_TRUE(refuses(check_words, "a.cc", "// " + later + ": more\n"));
  EXPECT_TRUE(refuses(check_words, "a.md", "\n" + std::string("FIX") + "ME\n", 2));
  EXPECT_TRUE(accepts(check_words, "a.cc", "int my" + later + "s;\n"));
  const std::string home = std::string("/") + "home/";
  EXPECT_TRUE(refuses(check_words, "a.txt", "see " + home + "someone\n"));
  EXPECT_TRUE(refuses(check_words, "a.cc", "\"" + home + "someone\"\n"));
  EXPECT_TRUE(accepts(check_words, "a.cc", "\"data" + home + "x\"\n"));
}

TEST(Links, FilesAndHeadingsExist) {
  Tree tree;
  tree.add("docs/b.md", "# A Title, with `code`\n\n## Two\n");
  tree.add("docs/a.md", "[x](b.md) [y](../docs/b.md#two) [z](b.md#a-title-with-code) [w](https://e.org/x)\n");
  tree.add("docs/c.md", "`[x](none.md)`\n```\n[x](none.md)\n```\n[up](..) [here](#c)\n# C\n");
  EXPECT_TRUE(check_links(tree).empty());
  EXPECT_TRUE(refuses(check_links, "docs/a.md", "\n[x](none.md)\n", 2));
  EXPECT_TRUE(refuses(check_links, "docs/a.md", "# One\n[x](#two)\n", 2));
  EXPECT_TRUE(refuses(check_links, "docs/a.md", "[x](/etc/hosts)\n"));
}

TEST(NamedFiles, PagesAndProtoFilesExist) {
  Tree tree;
  tree.add("docs/start/a.md", "See `client/proto/a.proto`. The `.proto` files.\n");
  tree.add("client/proto/a.proto", "// docs/start/a.md, and /usr/share/doc/quorate/docs/start/a.md.\n");
  tree.add("CONTRIBUTING.md", "Write docs/adr/NNNN-title.md into docs/.\n");
  EXPECT_TRUE(check_named_files(tree).empty());
  EXPECT_TRUE(refuses(check_named_files, "host/a.h", "\n// The schema is in docs/a.md.\n", 2));
  EXPECT_TRUE(refuses(check_named_files, "tools/a.cc", "\"/usr/share/doc/quorate/docs/a.md\\n\"\n"));
  EXPECT_TRUE(refuses(check_named_files, "docs/a.md", "docs/a.md and docs/b.md\n"));
  EXPECT_TRUE(refuses(check_named_files, "docs/a.md", "Call `client/proto/b.proto`.\n"));
}

TEST(Index, ListsEveryPage) {
  Tree tree;
  tree.add("docs/README.md", "[A](start/a.md) [Decisions](adr/README.md)\n");
  for (const char* page : {"docs/start/a.md", "docs/adr/0001-a.md", "docs/examples/a/README.md"})
    tree.add(page, "");
  EXPECT_TRUE(check_index(tree).empty());
  tree.add("docs/operate/b.md", "");
  EXPECT_EQ(check_index(tree).size(), 1u);
  EXPECT_EQ(check_index(Tree()).size(), 1u);
}

TEST(Runbooks, EachAlertHasItsOwn) {
  const auto findings = [](const std::string& rules, const std::string& page) {
    Tree tree;
    tree.add("packaging/helm/prometheus-alerts.yml", rules);
    tree.add("docs/operate/runbooks.md", page);
    return check_runbooks(tree).size();
  };
  const std::string url = "    runbook_url: file:///usr/share/doc/quorate/docs/operate/runbooks.md#";
  const std::string one = "  - alert: One\n" + url + "one\n", two = "  - alert: Two\n" + url + "two\n";
  const std::string both = "# Runbooks\n## Group\n### One\n\nDo this.\n### Two\nDo that.\n";
  EXPECT_EQ(findings(one + two, both), 0u);
  EXPECT_EQ(findings("  - alert: One\n" + two, both), 1u) << "no link";
  EXPECT_EQ(findings(one + "  - alert: Two\n" + url + "one\n", both), 1u) << "the link of another alert";
  EXPECT_EQ(findings(one + two, "### One\nDo this.\n"), 1u) << "no runbook";
  EXPECT_EQ(findings(one + two, "### One\n\n## Group\nText.\n### Two\nDo that.\n"), 1u) << "an empty runbook";
  EXPECT_EQ(findings(one, both), 1u) << "no alert";
  EXPECT_EQ(findings("", ""), 1u);
}

Tree plugin_tree() {
  Tree tree;
  tree.add("cmake/QuoratePlugin.cmake", "-Wl,--version-script=x\n");
  tree.add("cmake/quorate_plugin.map", "{ global: quorate_plugin_v*; local: *; };\n");
  tree.add("plugins/CMakeLists.txt", "");
  return tree;
}

TEST(Plugins, ReadmeNameAndTheVersionScript) {
  Tree tree = plugin_tree();
  tree.add("plugins/storage-x/README.md", "");
  tree.add("plugins/storage-x/CMakeLists.txt", "quorate_add_plugin(storage-x SOURCES plugin.cc)\n");
  EXPECT_TRUE(check_plugins(tree).empty());
  Tree bare = plugin_tree();
  bare.add("plugins/storage-x/CMakeLists.txt", "add_library(storage-x MODULE plugin.cc)\n");
  EXPECT_EQ(check_plugins(bare).size(), 2u);
  Tree misnamed = plugin_tree();
  misnamed.add("plugins/x/README.md", "");
  misnamed.add("plugins/x/CMakeLists.txt", "quorate_add_plugin(x SOURCES plugin.cc)\n");
  EXPECT_EQ(check_plugins(misnamed).size(), 1u);
  EXPECT_EQ(check_plugins(Tree()).size(), 2u) << "neither the helper nor the map";
}

TEST(Refusals, TheGuideListsThemInOrder) {
  const std::string table =
      "    {Refusal::kA, Code::kInvalid, \"is {}\"},\n"
      "    {Refusal::kB, Code::kInvalid,\n     \"a \\\"long\\\" \"\n     \"text\"},\n";
  auto judge_guide = [&](const std::string& guide) {
    Tree tree;
    tree.add("libs/loader/loader_refusals.cc", table);
    tree.add("docs/develop/plugin-guide.md", guide);
    return check_refusals(tree);
  };
  EXPECT_TRUE(judge_guide("| `is {}` | x |\n| `a \"long\" text` | |\n").empty());
  EXPECT_EQ(judge_guide("| `a \"long\" text` | |\n| `is {}` | |\n").size(), 1u) << "another order";
  EXPECT_EQ(judge_guide("| `is {} now` | |\n| `a \"long\" text` | |\n").size(), 1u);
  EXPECT_EQ(judge_guide("").size(), 2u);
  EXPECT_EQ(judge(check_refusals, "docs/develop/plugin-guide.md", "").size(), 1u) << "no table";
  EXPECT_EQ(judge(check_refusals, "libs/loader/loader_refusals.cc", table).size(), 1u) << "no guide";
}

TEST(Scripts, BashReadsThem) {
  std::string root = ::testing::TempDir() + "quorate-tidy-" + "XXXX" + "XX";
  ASSERT_NE(mkdtemp(root.data()), nullptr);
  std::filesystem::create_directory(root + "/build");
  for (const auto& [name, text] :
       {std::pair("good", "#!/usr/bin/env bash\nif true; then echo; fi\n"),
        std::pair("it's bad.sh", "if true; then echo\n"), std::pair("build/bad.sh", "if\n"),
        std::pair("python", "#!/usr/bin/python3\nif\n")})
    std::ofstream(root + "/" + name) << text;
  Findings findings = check_scripts(read_tree(root), root);
  std::filesystem::remove_all(root);
  ASSERT_EQ(findings.size(), 1u);
  EXPECT_EQ(findings[0].path, "it's bad.sh");
}

}  // namespace
}  // namespace quorate::tidy
