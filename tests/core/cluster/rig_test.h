// What the tests of this folder say to a ClusterRig.
#pragma once

#include <gtest/gtest.h>

#include "api/messages.h"
#include "server/server.h"
#include "support/cluster_rig.h"

namespace quorate::test {

inline constexpr uint64_t kSecond = 1'000'000'000;

class RigTest : public testing::Test {
 protected:
  explicit RigTest(size_t members = 3) : rig({.seed = 5, .members = members, .engine = "log"}) {}

  void start_all() {
    rig.start_all();
    ASSERT_TRUE(rig.run_until_ready()) << rig.logs();
  }
  server::Server& node(size_t i) { return static_cast<server::Server&>(*rig.member(i).node); }
  server::Server& server(size_t i) { return node(i); }

  template <typename Response, typename Request>
  Response ask(size_t i, std::string_view method, const Request& request) {
    auto call = rig.call(i, method, request);
    // As client libraries do: a connection to an earlier life of the member breaks when it is used.
    if (!call->answered()) call = rig.call(i, method, request);
    last_code = call->code;
    last_text = call->text;
    if (!call->ok()) return {};
    arena = std::make_unique<wire::Arena>();
    return call->template reply<Response>(*arena);
  }
  bool put(size_t i, std::string_view key, std::string_view value, int64_t lease = 0) {
    (void)ask<api::PutResponse>(i, "/etcdserverpb.KV/Put",
                                api::PutRequest{.key = key, .value = value, .lease = lease});
    return last_code == api::GrpcCode::kOk;
  }
  std::string get(size_t i, std::string_view key, bool serializable = false) {
    auto response = ask<api::RangeResponse>(i, "/etcdserverpb.KV/Range",
                                            api::RangeRequest{.key = key, .serializable = serializable});
    return response.kvs.empty() ? "" : std::string(response.kvs[0].value);
  }

  // Adds a machine to the cluster; returns its number, with the member's id in `added`.
  size_t add(bool learner, size_t through) {
    ClusterRig::Member& fresh = rig.add_machine();
    api::MemberAddRequest request{.isLearner = learner};
    wire::Arena urls;
    request.peerURLs.push_back(urls, fresh.peer_url);
    auto response = ask<api::MemberAddResponse>(through, "/etcdserverpb.Cluster/MemberAdd", request);
    added = response.member == nullptr ? 0 : response.member->ID;
    fresh.options.join_existing = true;
    fresh.options.initial_cluster.clear();
    for (const api::Member& member : response.members) {
      const std::string name(member.ID == added ? fresh.name : member.name);
      fresh.options.initial_cluster.push_back({name, {std::string(member.peerURLs[0])}});
    }
    return fresh.number;
  }
  bool runs_until(const std::function<bool()>& condition, uint64_t patience = 20 * kSecond) {
    return rig.time.run_until(condition, patience);
  }

  ClusterRig rig;
  std::unique_ptr<wire::Arena> arena;  // of the last answer
  api::GrpcCode last_code = api::GrpcCode::kOk;
  std::string last_text;
  uint64_t added = 0;
};

}  // namespace quorate::test
