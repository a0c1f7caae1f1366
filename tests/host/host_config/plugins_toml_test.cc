// plugins.toml: every key, every error, and where it is looked for.
#include "libs/settings/plugins_toml.h"

#include <gtest/gtest.h>
#include <sys/stat.h>
#include <unistd.h>

#include <map>

#include "libs/settings/config_file.h"
#include "support/process.h"

namespace quorate::host {
namespace {

using plugin::ListenerRole;
using test::TempDir;

const char kHash[] = "00112233445566778899aabbccddeeff00112233445566778899AABBCCDDEEFF";

TEST(PluginsToml, MembersSpeakWhatThereIs) {
  PluginsConfig config;
  ASSERT_TRUE(parse_plugins("[[transport]]\nplugin = 'transport-tcp'\n", "f", &config).ok());
  EXPECT_EQ(config.peer_transport, "transport-tcp");
  const std::string both =
      "[[transport]]\nplugin = 'transport-tcp'\n[[transport]]\nplugin = 'transport-grpc'\n";
  ASSERT_TRUE(parse_plugins(both, "f", &config).ok());
  EXPECT_EQ(config.peer_transport, "transport-grpc");
}

TEST(PluginsToml, TheManualsExampleServesHttp) {
  std::string page;
  ASSERT_TRUE(read_text_file(QUORATE_SOURCE_DIR "/docs/reference/plugins-toml.md", &page).ok());
  page.erase(0, page.find("```toml\n") + 8);
  PluginsConfig config;
  ASSERT_STREQ(parse_plugins(page.substr(0, page.find("```")), "f", &config).text(), "");
  EXPECT_NE(describe(config).find("transport-http"), std::string::npos);
}

TEST(PluginsToml, AListIsOneOptionAndIsDescribedAsAList) {
  PluginsConfig config, again;
  const char kText[] = "[storage]\nplugin = 'storage-memory'\noptions = {a = ['x, y', '', 0x10], b.c = []}\n";
  ASSERT_TRUE(parse_plugins(kText, "/etc/q/plugins.toml", &config).ok());
  const std::vector<std::pair<std::string, std::string>> expected = {
      {"a[]", std::string("x, y\0\0", 6) + "16" + '\0'}, {"b.c[]", ""}};
  EXPECT_EQ(config.storage.request.options, expected);
  EXPECT_EQ(config.storage.request.config_folder, "/etc/q");
  ASSERT_TRUE(parse_plugins(describe(config), "f", &again).ok()) << describe(config);
  EXPECT_EQ(again.storage.request.options, expected);
}

TEST(PluginsToml, EveryKey) {
  PluginsConfig config;
  plugin::Status status = parse_plugins(std::string(R"(
[storage]
plugin = "storage-memory"
path = "x/libm.so"
sha256 = ")") + kHash + R"("
[storage.options]
block_cache = 65536
compression = "lz4"
direct = true
ratio = 1.5
write.buffer = "16MiB"

[[transport]]
plugin = "transport-tcp"
listeners = ["client"]
options = { depth = 3 }

[[transport]]
plugin = "transport-grpc"
path = "/abs/libg.so"
listeners = ["peer", "client"]
[transport.options]
window = 9

[peer]
transport = "transport-grpc"
)",
                                        "/etc/q/plugins.toml", &config);
  ASSERT_TRUE(status.ok()) << status.text();
  EXPECT_EQ(config.source, "/etc/q/plugins.toml");
  const PluginRequest& storage = config.storage.request;
  EXPECT_EQ(storage.kind, plugin::Kind::kStorage);
  EXPECT_EQ(storage.name, "memory");
  EXPECT_EQ(storage.path, "/etc/q/x/libm.so");  // relative to the file
  EXPECT_EQ(storage.sha256, kHash);
  std::vector<std::pair<std::string, std::string>> options = storage.options;
  std::sort(options.begin(), options.end());
  EXPECT_EQ(options, (std::vector<std::pair<std::string, std::string>>{{"block_cache", "65536"},
                                                                       {"compression", "lz4"},
                                                                       {"direct", "true"},
                                                                       {"ratio", "1.5"},
                                                                       {"write.buffer", "16MiB"}}));
  EXPECT_EQ(config.storage.where, "/etc/q/plugins.toml:3");
  ASSERT_EQ(config.storage.option_where.size(), storage.options.size());
  const std::map<std::string, int> kLines = {
      {"block_cache", 7}, {"compression", 8}, {"direct", 9}, {"ratio", 10}, {"write.buffer", 11}};
  for (size_t i = 0; i < storage.options.size(); ++i)
    EXPECT_EQ(config.storage.option_where[i],
              "/etc/q/plugins.toml:" + std::to_string(kLines.at(storage.options[i].first)));
  ASSERT_EQ(config.transports.size(), 2u);
  EXPECT_EQ(config.transports[0].request.name, "tcp");
  EXPECT_EQ(config.transports[0].roles, std::vector<ListenerRole>{ListenerRole::kClient});
  EXPECT_EQ(config.transports[0].request.options[0], (std::pair<std::string, std::string>{"depth", "3"}));
  EXPECT_EQ(config.transports[0].option_where, std::vector<std::string>{"/etc/q/plugins.toml:16"});
  EXPECT_EQ(config.transports[1].request.path, "/abs/libg.so");
  EXPECT_EQ(config.transports[1].request.options[0], (std::pair<std::string, std::string>{"window", "9"}));
  EXPECT_EQ(config.peer_transport, "transport-grpc");
}

// TOML has four ways to write a number, and plugins read one.
TEST(PluginsToml, NumbersArriveInDecimal) {
  for (const char* number : {"4096", "0x1000", "0o10000", "0b1000000000000", "4_096", "+4096"}) {
    PluginsConfig config;
    const std::string text = "[storage]\nplugin = 'storage-memory'\noptions = { a = ";
    ASSERT_TRUE(parse_plugins(text + number + " }\n", "f", &config).ok()) << number;
    EXPECT_EQ(config.storage.request.options[0].second, "4096") << number;
  }
}

// The parser would use up its stack.
TEST(PluginsToml, IsNotAsDeepAsItLikes) {
  for (const char* begin : {"", "[", "[storage]\nplugin = 'storage-memory'\n[storage.options]\n"}) {
    std::string deep = begin;
    for (int i = 0; i < 110'000; ++i) deep += "a.";
    deep += *begin == '[' && begin[1] == 0 ? "a]" : "a = 1";
    PluginsConfig config;
    const plugin::Status status = parse_plugins(deep, "f", &config);
    EXPECT_EQ(status.code(), plugin::Code::kInvalid);
    EXPECT_NE(std::string(status.text()).find("the limit is 32768"), std::string::npos) << status.text();
  }
}

TEST(PluginsToml, AnAbsentSectionKeepsItsDefault) {
  PluginsConfig config;
  ASSERT_TRUE(parse_plugins("", "f", &config).ok());
  EXPECT_EQ(config.storage.request.name, "rocksdb");
  ASSERT_EQ(config.transports.size(), 2u);
  EXPECT_EQ(config.transports[0].request.name, "grpc");
  EXPECT_EQ(config.transports[1].request.name, "http");
  ASSERT_TRUE(parse_plugins("[storage]\nplugin='storage-leveldb'", "f", &config).ok());
  EXPECT_EQ(config.storage.request.name, "leveldb");
  EXPECT_EQ(config.transports[0].request.name, "grpc");
  EXPECT_EQ(config.peer_transport, "transport-grpc");
}

// What is checked in is the default profile.
TEST(PluginsToml, TheTreesOwnIsTheDefault) {
  PluginsConfig config;
  plugin::Status status = parse_plugins(test::read_text(QUORATE_SOURCE_DIR "/plugins.toml"), "f", &config);
  ASSERT_TRUE(status.ok()) << status.text();
  PluginsConfig builtin = builtin_plugins();
  EXPECT_EQ(config.storage.request.name, builtin.storage.request.name);
  ASSERT_EQ(config.transports.size(), builtin.transports.size());
  EXPECT_EQ(config.transports[0].request.name, builtin.transports[0].request.name);
  EXPECT_EQ(config.peer_transport, builtin.peer_transport);
}

TEST(PluginsToml, OptionsAloneAreTheDefaultEngines) {
  PluginsConfig config;
  ASSERT_STREQ(parse_plugins("[storage.options]\nmemtable='8MiB'\n", "/q/f", &config).text(), "");
  EXPECT_EQ(config.storage.request.name, "rocksdb");
  EXPECT_EQ(config.storage.request.options, (decltype(PluginRequest::options){{"memtable", "8MiB"}}));
  EXPECT_EQ(config.storage.request.config_folder, "/q");
  EXPECT_EQ(with_engine(config, "lmdb"), "[storage]\nplugin = \"storage-lmdb\"\n");
}

TEST(PluginsToml, AHashMayHaveItsLabel) {
  for (const std::string label : {"sha256:", "sha256: "}) {
    PluginsConfig config;
    const std::string text = "[storage]\nplugin='storage-lmdb'\nsha256='" + label + kHash + "'\n";
    ASSERT_STREQ(parse_plugins(text, "f", &config).text(), "");
    EXPECT_EQ(config.storage.request.sha256, kHash);
  }
}

TEST(PluginsToml, Errors) {
  constexpr char kNoTransports[] =
      "f:1: transport: is not a list of tables: begin each entry with [[transport]] and its plugin; a list "
      "of "
      "transports replaces the default, so also list transport-grpc and transport-http";
  struct {
    const char* text;
    const char* message;
  } const kCases[] = {
      {"[storge]\n", "f:1: storge: there is no such key; did you mean storage?"},
      {"x = 1\n", "f:1: x: there is no such key"},
      {"[storage]\nplugin='storage-memory'\nsha265='x'\n",
       "f:3: storage.sha265: there is no such key; did you mean storage.sha256?"},
      {"[[transport]]\nplugin='transport-grpc'\nlisteners=['client','peer']\nrole='x'\n",
       "f:4: transport.role: there is no such key; an option of the plugin belongs below "
       "[transport.options]"},
      {"[storage]\nplugin='storage-rocksdb'\ncompression='zstd'\n",
       "f:3: storage.compression: there is no such key; an option of the plugin belongs below "
       "[storage.options]"},
      {"[peer]\ntransprot='x'\n", "f:2: peer.transprot: there is no such key; did you mean peer.transport?"},
      {"[[storage]]\n", "f:1: storage: is not a table: [storage]"},
      {"[transport]\n", kNoTransports},
      {"transport = []\n", kNoTransports},
      {"[transport.options]\na=1\n", kNoTransports},
      {"[auth]\nplugin='auth-tls'\n",
       "f:1: auth: is not a list of tables: begin each entry with [[auth]] and its plugin"},
      {"[[auth]]\nplugin='tls'\n",
       "f:2: auth.plugin: \"tls\" is not of the form auth-NAME; write plugin = \"auth-tls\""},
      {"[[auth]]\nplugin='auth-a'\n[[auth]]\nplugin='auth-a'\n",
       "f:4: auth.plugin: \"auth-a\" is listed twice"},
      {"peer = 1\n", "f:1: peer: is not a table: [peer]"},
      {"\n[storage]\npath='x'\n", "f:2: storage.plugin: is missing; add plugin = \"storage-NAME\""},
      {"[storage]\nplugin='LevelDB'\n",
       "f:2: storage.plugin: \"LevelDB\" is not of the form storage-NAME; write plugin = "
       "\"storage-leveldb\""},
      {"[storage]\nplugin='Storage-LMDB'\n",
       "f:2: storage.plugin: \"Storage-LMDB\" is not of the form storage-NAME; write plugin = "
       "\"storage-lmdb\""},
      {"[storage]\nplugin=7\n", "f:2: storage.plugin: is not a string; put it in quotes"},
      {"[storage]\nplugin=''\n", "f:2: storage.plugin: is empty"},
      {"[storage]\nplugin='rocksdb'\n",
       "f:2: storage.plugin: \"rocksdb\" is not of the form storage-NAME; write plugin = "
       "\"storage-rocksdb\""},
      {"[storage]\nplugin='libstorage-lmdb'\n",
       "f:2: storage.plugin: \"libstorage-lmdb\" is not of the form storage-NAME; `quorate plugin list "
       "--all` "
       "prints the names"},
      {"[storage]\nplugin='transport-grpc'\n",
       "f:2: storage.plugin: \"transport-grpc\" is not of the form storage-NAME; it belongs in "
       "[[transport]]"},
      {"[storage]\nplugin='storage-memory'\nsha256='12'\n",
       "f:3: storage.sha256: is not 64 hexadecimal digits; `quorate plugin inspect FILE` prints them"},
      {"[storage]\nplugin='storage-memory'\noptions=1\n", "f:3: storage.options: is not a table"},
      {"[storage]\nplugin='storage-memory'\noptions={a=[[1]]}\n",
       "f:3: storage.options.a: has a list or a table in it; items are single values"},
      {"[storage]\nplugin='storage-memory'\noptions={a=[\"\\u0000\"]}\n",
       "f:3: storage.options.a: has an item with a NUL byte"},
      {"[[transport]]\nplugin='transport-grpc'\nlisteners=['clinet']\n",
       "f:3: transport.listeners: \"clinet\" is neither \"client\" nor \"peer\""},
      {"[[transport]]\nplugin='transport-grpc'\nlisteners=[]\n",
       "f:3: transport.listeners: is not a list of \"client\" and \"peer\""},
      {"[[transport]]\nplugin='transport-grpc'\nlisteners=['peer','peer']\n",
       "f:3: transport.listeners: \"peer\" is listed twice"},
      {"[[transport]]\nplugin='transport-grpc'\n[[transport]]\nplugin='transport-grpc'\n",
       "f:4: transport.plugin: \"transport-grpc\" is listed twice"},
      {"[[transport]]\nplugin='transport-grpc'\nlisteners=['client']\n",
       "f:2: transport.listeners: \"transport-grpc\" is peer.transport, and so needs \"peer\""},
      {"[[transport]]\nplugin='transport-grpc'\nlisteners=['peer']\n",
       "f:2: transport.listeners: no transport serves clients: one needs \"client\""},
      {"[[transport]]\nplugin='transport-tcp'\nlisteners=['client']\n",
       "f:2: transport.listeners: no transport serves members: one needs \"peer\""},
      {"[peer]\ntransport='transport-tcp'\n",
       "f:2: peer.transport: \"transport-tcp\" is not among the transports; add a [[transport]] for it; a "
       "list of transports replaces the default, so also list transport-grpc and transport-http"},
      {"[peer]\ntransport='transport-tcp'\n[[transport]]\nplugin='transport-grpc'\n",
       "f:2: peer.transport: \"transport-tcp\" is not among the transports; add a [[transport]] for it"},
      {"[peer]\ntransport='grpc'\n",
       "f:2: peer.transport: \"grpc\" is not among the transports; write its name as in a [[transport]], "
       "such as \"transport-tcp\""},
      {"#\n[peer]\n[=\n\n", "f:3: is not TOML: Error while parsing: a key or a value was expected"},
      {"#\na={b=1979-05-27T:", "f:2: is not TOML: Error while parsing: a key or a value was expected"},
      {"[\n", "f:1: is not TOML: Error while parsing: a key or a value was expected"},
      {"[storage]\nplugin='storage-memory'\n[storage]\n",
       "f:3: is not TOML: Error while parsing table header: cannot redefine existing table 'storage'; the "
       "file has this section already, so change that one, and remove this one"},
      {"[storage\n", nullptr},
      {"a = \xff\n", nullptr},
  };
  for (const auto& c : kCases) {
    PluginsConfig config;
    plugin::Status status = parse_plugins(c.text, "f", &config);
    if (c.message != nullptr) {
      EXPECT_STREQ(status.text(), c.message);
      continue;
    }
    EXPECT_EQ(std::string(status.text()).rfind("f:", 0), 0u) << status.text();
    EXPECT_NE(std::string(status.text()).find("is not TOML"), std::string::npos) << status.text();
  }
}

TEST(PluginsToml, IsLookedForInOrder) {
  TempDir folder;
  PluginsConfig config;
  ASSERT_TRUE(find_plugins("", folder.path(), &config).ok());
  EXPECT_EQ(config.storage.request.name, "rocksdb");
  std::string own = folder.write("plugins.toml", "[storage]\nplugin='storage-memory'\n");
  ASSERT_TRUE(find_plugins("", folder.path(), &config).ok());
  EXPECT_EQ(config.source, own);
  EXPECT_EQ(config.storage.request.name, "memory");
  std::string chosen = folder.write("other.toml", "[storage]\nplugin='storage-leveldb'\n");
  ASSERT_TRUE(find_plugins(chosen, folder.path(), &config).ok());
  EXPECT_EQ(config.storage.request.name, "leveldb");
  plugin::Status status = find_plugins(folder / "none.toml", folder.path(), &config);
  EXPECT_EQ(std::string(status.text()),
            "--plugins: " + (folder / "none.toml") + ": No such file or directory");
}

TEST(PluginsToml, OneThatIsThereAndCannotBeReadIsNotPassedOver) {
  TempDir folder;
  const std::string file = folder / "plugins.toml";
  ASSERT_EQ(symlink("/no/such/file", file.c_str()), 0);
  PluginsConfig config;
  EXPECT_EQ(std::string(find_plugins("", folder.path(), &config).text()),
            file + ": cannot be opened: No such file or directory");
  unlink(file.c_str());
  folder.write("plugins.toml", "");
  ASSERT_EQ(chmod(file.c_str(), 0), 0);
  ASSERT_EQ(chmod(folder.path().c_str(), 0755), 0);
  constexpr uid_t kNobody = 65534;  // root may read every file
  const uid_t self = geteuid();
  if (self == 0) {
    ASSERT_EQ(seteuid(kNobody), 0);
  }
  const std::string refused = find_plugins("", folder.path(), &config).text();
  ASSERT_EQ(seteuid(self), 0);
  EXPECT_EQ(refused, file + ": cannot be opened: Permission denied");
}

TEST(PluginsToml, OthersMustNotHaveAHandInIt) {
  TempDir folder;
  std::string file = folder.write("plugins.toml", "[storage]\nplugin='storage-memory'\n");
  chmod(file.c_str(), 0666);
  PluginsConfig config;
  for (const std::string& chosen : {std::string(), file}) {
    plugin::Status status = find_plugins(chosen, folder.path(), &config);
    EXPECT_EQ(std::string(status.text()),
              (chosen.empty() ? "" : "--plugins: ") + file + ": is not safe: " + file +
                  " may be written by everyone; remove that permission (chmod go-w), or move the file to a "
                  "directory that only its owner can write");
  }
}

TEST(PluginsToml, DescribesItself) {
  PluginsConfig config;
  ASSERT_TRUE(
      parse_plugins("[storage]\nplugin='storage-memory'\n[storage.options]\na='b'\n", "f", &config).ok());
  PluginsConfig again;
  plugin::Status status = parse_plugins(describe(config), "g", &again);
  ASSERT_TRUE(status.ok()) << status.text();
  EXPECT_EQ(again.storage.request.name, "memory");
  EXPECT_EQ(again.storage.request.options, config.storage.request.options);
  EXPECT_EQ(again.transports.size(), 2u);
}

TEST(AuthList, KeepsItsOrderAndAlwaysHasTls) {
  const auto names = [](const std::string& toml) {
    PluginsConfig config;
    EXPECT_TRUE(parse_plugins(toml, "f", &config).ok());
    std::string all;
    for (const PluginChoice& choice : config.auth) all.append(choice.request.name).append(" ");
    return all;
  };
  EXPECT_EQ(names(""), "tls ");
  EXPECT_EQ(names("[[auth]]\nplugin='auth-b'\n[[auth]]\nplugin='auth-a'\n"), "b a tls ");
  EXPECT_EQ(names("[[auth]]\nplugin='auth-tls'\n[[auth]]\nplugin='auth-a'\n"), "tls a ");
}

}  // namespace
}  // namespace quorate::host
