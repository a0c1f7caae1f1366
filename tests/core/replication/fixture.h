// The components of one of three members, on a real Raft core, WAL and store. There is no Pipeline and no
// Cluster: a test plays the other members, and decides when each component runs.
#pragma once

#include <gtest/gtest.h>

#include "server/bootstrap.h"
#include "server/member/replication.h"
#include "server/replication/snapshots.h"
#include "support/manual_executor.h"
#include "support/plugin_host.h"
#include "tools/check/storage/fault_files.h"
#include "wire/codec.h"

namespace quorate::server {

inline constexpr uint64_t kMs = 1'000'000, kSec = 1000 * kMs, kTimeoutNs = 7 * kSec;

inline plugin::Buffer put_entry(std::string_view key) {
  return encode_entry(EntryKind::kPut, wire::encode_to_string(api::PutRequest{.key = key, .value = "v"}));
}
inline plugin::Buffer revoke_entry(int64_t lease) {
  return encode_entry(EntryKind::kLeaseRevoke, wire::encode_to_string(api::LeaseRevokeRequest{.ID = lease}));
}
inline std::string text_of(api::Error error) { return api::rpc_error(error).text; }

class ComponentTest : public testing::Test {
 protected:
  struct PeerCall {
    plugin::Lane lane;
    MemberId to;
    plugin::Buffer request;
    peer::Reply reply;
  };
  using Results = std::vector<std::string>;

  explicit ComponentTest(size_t members = 3) : data(open(members)) {}
  ~ComponentTest() override {
    executor.kill();
    data->state.retire_store();
    data->storage.wal.reset();
    executor.kill();
  }

  // Routes Raft's output until none is left. It applies nothing.
  void drain() {
    do {
      raft::Ready ready = raft.take_ready();
      for (const raft::Envelope& envelope : ready.messages) {
        if (const auto* heartbeat = std::get_if<raft::Heartbeat>(&envelope.message))
          read_sequence = heartbeat->read_sequence;
      }
      if (ready.append) {
        reads.on_append(ready.append->entries);
        queue.on_append(ready.append->entries);
        appender.append(std::move(*ready.append));
      }
      queue.push(ready);
      reads.on_ready(ready, queue.applied());
      executor.run_until_idle();
    } while (raft.has_ready());
  }
  void receive(raft::Message message) {
    raft.step(other, std::move(message));
    drain();
  }
  void apply() {
    queue.run_soon();
    executor.run_until_idle();
  }
  void submit() {
    proposals.submit(queue.progress());
    drain();
  }
  Index last() const { return raft.log().last().index; }

  // ---- As the leader
  void lead() {
    raft.campaign();
    receive(raft::PreVoteResponse{raft.term(), raft.term() + 1, true});
    receive(raft::VoteResponse{raft.term(), true});
    ASSERT_TRUE(raft.is_leader());
    commit();
    apply();
  }
  void commit() {
    submit();
    receive(raft::AppendResponse{.term = raft.term(), .index = last()});
  }
  void confirm_reads() {
    reads.submit();
    drain();
    receive(raft::HeartbeatResponse{raft.term(), read_sequence});
    reads.release(queue.applied());
  }

  // ---- As a follower of `other`, in a new term
  void follow() { receive(raft::Heartbeat{.term = raft.term() + 1}); }
  void replicate(const plugin::Buffer& entry) {
    receive(raft::AppendEntries{raft.term(),
                                last(),
                                raft.log().last().term,
                                last() + 1,
                                {{raft.term(), last() + 1, raft::EntryType::kNormal, entry}}});
  }
  void respond(size_t call, const LeaderAnswer& response) { calls.at(call).reply({}, encode(response)); }
  void lose(size_t call) { calls.at(call).reply(api::rpc_error(api::Error::kTimeout), {}); }

  // ---- These add "ok" or an error's text to `results`; a leader's response adds its number.
  ReadBarriers::Done record() {
    return [this](const MaybeError& error) { results.push_back(error ? error->text : "ok"); };
  }
  LeaderClient::Done record_response() {
    return [this](const LeaderAnswer& response) {
      const bool is_done = response.kind == LeaderAnswer::Kind::kDone;
      results.push_back(is_done                                        ? std::to_string(response.number)
                        : response.kind == LeaderAnswer::Kind::kFailed ? response.error.text
                                                                       : "not leader");
    };
  }
  MaybeError propose(const plugin::Buffer& entry, bool as_leader = false) {
    return proposals.propose(
        entry, [this](Outcome& outcome) { record()(outcome.error); }, as_leader);
  }

  struct Data {
    Data(NodeEnvironment environment, NodeOptions options) : env(environment, std::move(options)) {}
    MemberEnv env;
    MemberStatus status;
    ReplaceableState state{env.options};
    RaftStorage storage;
    Late<Snapshots> snapshots;
  };
  std::unique_ptr<Data> open(size_t members) {
    const plugin::Descriptor& plugin =
        test::load_plugin(test::plugin_path(QUORATE_BINARY_DIR, "storage-memory"));
    plugin::Object* object = nullptr;
    EXPECT_TRUE(plugin.create(host.get(), {}, &object).ok());
    engine =
        plugin::Ref<plugin::Engine>::adopt(static_cast<plugin::Engine*>(object->query(plugin::Engine::kId)));
    NodeEnvironment environment;
    environment.runtime = {&executor, files.get(), random.get(), log.get()};
    environment.dialer = &dialer;
    environment.engine = engine.get();
    environment.engine_capabilities = plugin.capabilities;
    NodeOptions options;
    options.name = "a";
    options.data_directory = "/data";
    options.engine_name = "memory";
    options.max_request_bytes = 64 << 10;
    options.wal_segment_bytes = 256 << 10;
    options.apply_slice_keys = 4;
    options.initial_cluster = {{"a", {"http://a:1"}}, {"b", {"http://b:1"}}, {"c", {"http://c:1"}}};
    options.initial_cluster.resize(members);
    files->make_dirs("/data");
    auto opened = std::make_unique<Data>(environment, options);
    const plugin::Status status = Bootstrap(opened->env, opened->status, opened->state, opened->storage, [] {
                                    return mvcc::Store::Events();
                                  }).open();
    if (!status.ok()) throw std::runtime_error(status.text());
    return opened;
  }

  struct UnusedDialer final : Dialer {
    void dial(const std::string&, plugin::Lane, plugin::DialEvents*, Connected, Closed) override {
      ADD_FAILURE();
    }
  } dialer;
  test::ManualExecutor executor;
  plugin::Ref<test::FaultFiles> files = plugin::make<test::FaultFiles>();
  plugin::Ref<test::SeededRandom> random = plugin::make<test::SeededRandom>(1);
  plugin::Ref<test::LogLines> log = plugin::make<test::LogLines>();
  plugin::Ref<test::PluginHost> host = plugin::make<test::PluginHost>(files.get(), log.get());
  plugin::Ref<plugin::Engine> engine;
  std::unique_ptr<Data> data;
  raft::RaftCore& raft = *data->storage.raft;
  const MemberId other = api::member_id({"http://b:1"}, data->env.options.cluster_token);
  const MemberId third = api::member_id({"http://c:1"}, data->env.options.cluster_token);

  Results results;
  std::deque<PeerCall> calls;
  MaybeError denial;  // of every caller
  uint64_t read_sequence = 0;
  int steps = 0;
  bool has_long_reads = false;

  Scheduler scheduler{executor, [this] {
                        ++steps;
                        scheduler.on_drained();
                      }};
  LogTimes times{executor.clock()};
  ReadBarriers reads{{scheduler, raft, *data->env.metrics, executor.clock(), kTimeoutNs}};
  LogAppender appender{{scheduler, log.get(), raft, *data->storage.wal, times, [] { return true; },
                        [this] { results.emplace_back("base"); },
                        [this](const std::string& why) { results.push_back(why); }}};
  LeaderClient leader{{executor, raft, [this](MemberId id) { return id != raft.id(); },
                       [this](plugin::Lane lane, MemberId to, std::string_view, plugin::Buffer request,
                              uint64_t, peer::Reply reply) {
                         calls.push_back({lane, to, std::move(request), std::move(reply)});
                       },
                       [](const AskCall&, LeaderClient::Done done) { done({.number = 99}); }}};
  MemberHealth health{{executor.clock(), data->env.options, raft, data->state, *data->storage.wal, appender,
                       data->snapshots, [](MemberId) { return true; }},
                      DiskHealth(log.get(), kSec, "wal", "engine")};
  Proposals proposals{{scheduler, raft, health, leader, 100'000, kTimeoutNs, 1000,
                       [this](const plugin::Buffer&) { return denial; }}};
  ApplyQueue queue{{scheduler, log.get(), raft, health, proposals, reads, data->state, data->env.slow_log,
                    times, *data->env.metrics, [this] { return has_long_reads; }},
                   {[](std::span<const mvcc::Event>) {}, [] {}, [](const raft::Entry&) {}, [] {},
                    [](const std::string& why) { ADD_FAILURE() << why; }}};
};

}  // namespace quorate::server
