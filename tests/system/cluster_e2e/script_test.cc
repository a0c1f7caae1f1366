// The Procfile starts a cluster of three.
#include <gtest/gtest.h>

#include "support/process_server/api_client.h"

namespace quorate::test {
namespace {

TEST(Procfile, StartsACluster) {
  std::string text = read_text(QUORATE_SOURCE_DIR "/Procfile");
  const std::vector<std::string> ports = {"2379", "22379", "32379", "12380", "22380", "32380"};
  std::vector<std::string> places;
  for (size_t i = 0; i < ports.size(); ++i)
    replace_all(&text, "127.0.0.1:" + ports[i], "PLACE" + std::to_string(i));
  for (size_t i = 0; i < ports.size(); ++i)
    replace_all(&text, "PLACE" + std::to_string(i),
                places.emplace_back("127.0.0.1:" + std::to_string(free_port())));
  const TempDir folder;
  replace_all(&text, "build/release/bin/quorate", quorate().binary);
  replace_all(&text, "build/cluster", folder / "cluster");
  std::vector<std::unique_ptr<Process>> members;
  for (const std::string& line : split_lines(text)) {
    if (line.empty() || line.starts_with('#')) continue;
    const Command command{{"/bin/sh", "-c", "exec " + line.substr(line.find(':') + 1)}, {}, {}};
    members.push_back(std::make_unique<Process>(command, folder / std::to_string(members.size())));
  }
  ASSERT_EQ(members.size(), 3u);
  etcdserverpb::PutRequest put;
  put.set_key("a");
  for (size_t i = 0; i < members.size(); ++i) {
    EXPECT_TRUE(wait_until(Millis(60000), [&] {
      return UnaryCaller(connect_to(places[i])).call("Put", put).status.ok();
    })) << members[i]->out();
  }
}

}  // namespace
}  // namespace quorate::test
