// Who may talk to whom.
#include "peer/hello.h"

#include <gtest/gtest.h>

#include <random>

namespace quorate::peer {
namespace {

Hello hello() {
  return {.cluster = ClusterId(0xc),
          .from = MemberId(2),
          .to = MemberId(1),
          .lane = plugin::Lane::kAppend,
          .node_id = "0123456789abcdef",
          .version = "0.11.0",
          .term = Term(5),
          .last_index = Index(99),
          .boot = 7,
          .urls = {"http://a:2380", "http://b:2380"},
          .handshake = 8};
}

std::string refusal(const Hello& h, const Promised* gone = nullptr) {
  uint32_t version = 0;
  auto error = judge(h, ClusterId(0xc), MemberId(1), gone, &version);
  if (!error) {
    EXPECT_EQ(version, std::min(h.newest, kNewestVersion));
  }
  return error ? error->text : "";
}

TEST(Hello, BothSurviveTheirEncoding) {
  Hello h;
  ASSERT_TRUE(decode(encode(hello()), &h));
  EXPECT_EQ(h, hello());
  const Welcome w{.version = 1,
                  .node_id = "n",
                  .software = "0.11.0",
                  .known_term = Term(4),
                  .known_index = Index(9),
                  .term = Term(5),
                  .had_leader = true,
                  .led_term = Term(3),
                  .led_index = Index(11),
                  .has_everything = true,
                  .last_term = Term(4),
                  .last_index = Index(12),
                  .voters = UINT64_MAX};
  Welcome read;
  ASSERT_TRUE(decode(encode(w), &read));
  EXPECT_EQ(read, w);
}

TEST(Hello, RefusalsNameBothSides) {
  EXPECT_EQ(refusal(hello()), "");
  Hello h = hello();
  h.cluster = ClusterId(0xd);
  EXPECT_EQ(refusal(h), "cluster ID mismatch: member 2 is in cluster d, member 1 in cluster c");
  h = hello();
  h.to = MemberId(3);
  EXPECT_EQ(refusal(h), "member 3 was dialed, but this is member 1");
  h = hello();
  h.from = MemberId(1);
  EXPECT_EQ(refusal(h), "the caller claims to be member 1, which is this member's ID or invalid");
  h = hello();
  h.oldest = 7, h.newest = 9;
  EXPECT_EQ(refusal(h), "peer protocol versions 7 to 9 are not supported; this member supports 5 to 6");
  Promised gone;
  EXPECT_EQ(refusal(hello(), &gone), kRemovedText);
  Hello empty = hello();
  empty.term = Term(), empty.last_index = Index();
  EXPECT_EQ(refusal(empty, &gone), kRemovedText) << "nobody was forced to go on";
  gone = {Term(5), Index(99)};
  EXPECT_EQ(refusal(hello(), &gone), kLeftBehindText);
  // It may have acknowledged what nobody knows here.
  gone = {Term(4), Index(200)};
  EXPECT_EQ(refusal(hello(), &gone), kRemovedText);
  gone = {Term(6), Index(98)};
  EXPECT_EQ(refusal(hello(), &gone), kRemovedText);
  // A newer member still speaks our version.
  h = hello();
  h.newest = 9;
  EXPECT_EQ(refusal(h), "");
}

// The fields are those that these releases send, from member 2 to member 1 of cluster c.
TEST(Hello, OnlyReleasesUpTo040AreRefused) {
  using namespace std::string_literals;
  const auto verdict = [](char newest, const std::string& later_fields) {
    Hello h;
    EXPECT_TRUE(decode("\x08\x01\x10"s + newest +
                           "\x18\x0c\x20\x02\x28\x01\x3a\x01n\x42\x05"
                           "3.7.1\x58\x07" +
                           later_fields,
                       &h));
    return refusal(h);
  };
  const std::string of_0_4 = "\x68\x08", of_0_10 = of_0_4 + "\x70\x06\x78\x01";
  for (const std::string& text : {verdict(1, ""), verdict(3, ""), verdict(5, ""), verdict(5, of_0_4)}) {
    EXPECT_TRUE(text.starts_with("member 2 runs Quorate 0.4.0 or earlier")) << text;
    EXPECT_NE(text.find("Upgrade all members to 0.10.0 first"), std::string::npos);
  }
  EXPECT_EQ(verdict(5, of_0_10), "");
  EXPECT_EQ(verdict(6, of_0_4), "") << "a later release may leave field 15 out";
  EXPECT_EQ(verdict(6, ""), "the handshake is malformed");
}

TEST(Hello, ArbitraryBytesDoNoHarm) {
  std::mt19937_64 random(11);
  for (int round = 0; round < 20'000; ++round) {
    std::string bytes = encode(hello());
    for (int i = 0; i < 3; ++i) bytes[random() % bytes.size()] = static_cast<char>(random());
    Hello h;
    Welcome w;
    const Promised gone;
    if (decode(bytes, &h)) refusal(h, round % 2 == 0 ? &gone : nullptr);
    (void)decode(bytes, &w);
  }
  Hello h;
  Hello long_text = hello();
  long_text.node_id.assign(257, 'x');
  EXPECT_FALSE(decode(encode(long_text), &h));
  // Only what can be read is told.
  Hello many = hello();
  many.urls.assign(20, "http://c:2380");
  many.urls[0].assign(257, 'x');
  ASSERT_TRUE(decode(encode(many), &h));
  EXPECT_EQ(h.urls.size(), 7u);
}

}  // namespace
}  // namespace quorate::peer
