#include "server/integrity/contents_check.h"

#include <gtest/gtest.h>

#include <array>
#include <map>

#include "support/manual_executor.h"

namespace quorate::server {
namespace {

using mvcc::Proof;

// Three members that ask each other without a network.
class ContentsCheckTest : public testing::Test {
 protected:
  ContentsCheckTest() {
    for (uint64_t id : {1, 2, 3}) config_.voters.insert(MemberId(id));
    for (uint64_t id : {1, 2, 3}) {
      members_[id].check = std::make_unique<ContentsCheck>(
          Runtime{.executor = &executor_}, MemberId(id),
          ContentsCheck::Hooks{[this]() -> const raft::Config& { return config_; },
                               [this, id](MemberId to, std::string_view method, plugin::Buffer request,
                                          uint64_t, peer::Reply reply) {
                                 ask(id, to.value, method, std::move(request), std::move(reply));
                               },
                               [this, id](Verdict verdict, const Proof&) { verdicts_[id] = verdict; }});
    }
  }

  void ask(uint64_t from, uint64_t to, std::string_view method, plugin::Buffer request, peer::Reply reply) {
    if (silent_ == to) return reply({api::GrpcCode::kUnavailable, "gone"}, {});
    peer::Answer answer = std::move(reply);
    ContentsCheck::on_request({MemberId(from), method, std::move(request)}, answer,
                              [&](int64_t begin, int64_t end) -> std::optional<Proof> {
                                const auto& known = members_[to].known;
                                if (!known || known->from != begin || known->to != end) return std::nullopt;
                                return known;
                              });
  }
  // What the three hold of revisions 64 to 127; 0: not known.
  void compare(std::array<uint64_t, 3> digests, uint64_t records_of_3 = 5) {
    verdicts_.clear();
    for (uint64_t id : {1, 2, 3}) {
      members_[id].known.reset();
      const uint64_t digest = digests[id - 1];
      if (digest != 0) members_[id].known = Proof{64, 128, {id == 3 ? records_of_3 : 5, 9, 9}, digest};
    }
    for (uint64_t id : {1, 2, 3})
      if (members_[id].known) members_[id].check->compare(*members_[id].known);
  }

  struct Member {
    std::unique_ptr<ContentsCheck> check;
    std::optional<Proof> known;
  };
  test::ManualExecutor executor_;
  raft::Config config_;
  std::map<uint64_t, Member> members_;
  std::map<uint64_t, Verdict> verdicts_;  // of those who have seen a difference
  uint64_t silent_ = 0;
};

TEST_F(ContentsCheckTest, WhoHoldsSomethingElseThanTheMajorityIsTold) {
  compare({7, 7, 7});
  EXPECT_TRUE(verdicts_.empty());
  compare({7, 8, 7});
  EXPECT_EQ(verdicts_, (std::map<uint64_t, Verdict>{{2, Verdict::kDiverged}}));
}

TEST_F(ContentsCheckTest, OnlyEqualRecordsAreCompared) {
  compare({7, 7, 8}, 4);
  EXPECT_TRUE(verdicts_.empty()) << "the third has compacted further";
  compare({7, 0, 7});
  EXPECT_TRUE(verdicts_.empty()) << "the second has not looked yet";
}

TEST_F(ContentsCheckTest, WithoutAMajorityNobodyIsRight) {
  silent_ = 3;
  compare({7, 8, 7});
  EXPECT_EQ(verdicts_.at(1), Verdict::kUnsettled);
  EXPECT_EQ(verdicts_.at(2), Verdict::kUnsettled);
  silent_ = 0;
  compare({7, 8, 9});
  EXPECT_EQ(verdicts_.size(), 3u);
  for (const auto& [id, verdict] : verdicts_) EXPECT_EQ(verdict, Verdict::kUnsettled);
}

TEST_F(ContentsCheckTest, AMalformedQuestionIsRefused) {
  api::RpcError error;
  peer::Answer answer = [&](const api::RpcError& e, plugin::Buffer) { error = e; };
  const std::string bad("\x08\xff", 2);
  ContentsCheck::on_request({MemberId(1), "", plugin::Buffer::copy_of({bad.data(), bad.size()})}, answer,
                            [](int64_t, int64_t) { return std::nullopt; });
  EXPECT_EQ(error.grpc_code, api::GrpcCode::kInvalidArgument);
}

}  // namespace
}  // namespace quorate::server
