// Data directories that release 4f02aaf wrote open in this build and give the answers that the release gave.
// With QUORATE_MAKE_DATA (see make-data) each test first writes its directories and records the answers.
#include <gtest/gtest.h>

#include <filesystem>
#include <set>
#include <sstream>

#include "support/process_server/api_client.h"

namespace quorate::test {
namespace {
namespace api = etcdserverpb;

const std::string kTestData = QUORATE_SOURCE_DIR "/tests/release/testdata/";
const std::string kAllKeys(1, '\0');
constexpr int64_t kCompacted = 12;

struct Variant {
  std::string engine;
  bool killed;
  int members;

  std::string name() const { return engine + (killed ? "_killed_" : "_stopped_") + std::to_string(members); }
  std::string archive() const { return kTestData + name() + ".tar.gz"; }
  std::string answers() const { return kTestData + "answers_" + std::to_string(members) + ".txt"; }
};

std::ostream& operator<<(std::ostream& out, const Variant& variant) { return out << variant.name(); }

template <class Response = api::PutResponse>
Response call(const Server& server, const std::string& method, const google::protobuf::Message& request) {
  const auto answer = UnaryCaller(server.connect()).call(method, request);
  EXPECT_TRUE(answer.status.ok()) << method << ": " << answer.status.error_message();
  const auto* response = dynamic_cast<const Response*>(answer.message.get());
  return response != nullptr ? *response : Response();
}

api::PutRequest put(const std::string& key, const std::string& value, int64_t lease = 0) {
  api::PutRequest request;
  request.set_key(key);
  request.set_value(value);
  request.set_lease(lease);
  return request;
}

// Puts, overwrites, deletions, a transaction and leases. Lease ids are `base` + 1 to 3.
void write_round(const Server& server, int64_t base) {
  const std::string round = std::to_string(base);
  for (int64_t i = 1; i <= 3; ++i) {
    api::LeaseGrantRequest grant;
    grant.set_id(base + i);
    grant.set_ttl(86400 * i);
    call(server, "LeaseGrant", grant);
    if (i != 3) call(server, "Put", put("leased/" + std::to_string(base + i), round, base + i));
  }
  for (int i = 0; i < 8; ++i)
    call(server, "Put", put("key/" + std::to_string(i % 5), std::to_string(base + i)));
  call(server, "Put", put(std::string("\0\xff", 2) + round, ""));
  call(server, "Put", put("large", std::string(70000 + base, 'v')));
  api::TxnRequest txn;
  *txn.add_success()->mutable_request_put() = put("txn/" + round, "a", base + 1);
  *txn.add_success()->mutable_request_put() = put("txn/shared", round);
  api::DeleteRangeRequest* removal = txn.add_success()->mutable_request_delete_range();
  removal->set_key("key/1");
  removal->set_range_end("key/3");
  call(server, "Txn", txn);
  api::LeaseRevokeRequest revoke;
  revoke.set_id(base + 2);
  call(server, "LeaseRevoke", revoke);
}

api::AlarmRequest alarm(api::AlarmRequest::AlarmAction action) {
  api::AlarmRequest request;
  request.set_action(action);
  request.set_memberid(7);
  request.set_alarm(api::NOSPACE);
  return request;
}

std::string text_of(mvccpb::KeyValue kv) {
  const size_t size = kv.value().size();
  if (size <= 100) return kv.ShortDebugString();
  kv.clear_value();  // HashKV covers it
  return kv.ShortDebugString() + " value of " + std::to_string(size) + " bytes";
}

// Everything that a client can learn about the member's state, without what changes from run to run.
std::string describe(const Server& server) {
  std::ostringstream out;
  api::RangeRequest range;
  range.set_key(kAllKeys);
  range.set_range_end(kAllKeys);
  const auto now = call<api::RangeResponse>(server, "Range", range);
  const int64_t revision = now.header().revision();
  out << "cluster " << now.header().cluster_id() << " revision " << revision << "\n";
  for (const auto& kv : now.kvs()) out << "key " << text_of(kv) << "\n";
  range.set_revision(kCompacted);
  const auto oldest = call<api::RangeResponse>(server, "Range", range);
  for (const auto& kv : oldest.kvs()) out << "oldest " << text_of(kv) << "\n";
  range.set_revision(kCompacted - 1);
  out << "before that: " << UnaryCaller(server.connect()).call("Range", range).status.error_message() << "\n";

  WatchStream watch(server.connect());
  api::WatchRequest create;
  create.mutable_create_request()->set_key(kAllKeys);
  create.mutable_create_request()->set_range_end(kAllKeys);
  create.mutable_create_request()->set_start_revision(kCompacted + 1);
  watch.send(create);
  api::WatchResponse events;
  for (int64_t seen = 0; seen < revision && watch.next(&events);) {
    for (const auto& event : events.events()) {
      out << mvccpb::Event::EventType_Name(event.type()) << " " << text_of(event.kv()) << "\n";
      seen = event.kv().mod_revision();
    }
  }
  for (int64_t at : {kCompacted + 1, (kCompacted + revision) / 2, revision}) {
    api::HashKVRequest request;
    request.set_revision(at);
    const auto hash = call<api::HashKVResponse>(server, "HashKV", request);
    out << "hash at " << at << ": " << hash.hash() << " compacted " << hash.compact_revision() << "\n";
  }

  std::set<std::string> unordered;
  const auto leases = call<api::LeaseLeasesResponse>(server, "LeaseLeases", api::LeaseLeasesRequest());
  for (const auto& lease : leases.leases()) {
    api::LeaseTimeToLiveRequest request;
    request.set_id(lease.id());
    request.set_keys(true);
    const auto answer = call<api::LeaseTimeToLiveResponse>(server, "LeaseTimeToLive", request);
    const std::string name = "lease " + std::to_string(lease.id()) + " ";
    unordered.insert(name + "granted " + std::to_string(answer.grantedttl()));
    for (const std::string& key : answer.keys()) unordered.insert(name + key);
  }
  const auto members = call<api::MemberListResponse>(server, "MemberList", api::MemberListRequest());
  for (const auto& member : members.members()) unordered.insert("member " + member.ShortDebugString());
  const auto alarms = call<api::AlarmResponse>(server, "Alarm", alarm(api::AlarmRequest::GET));
  for (const auto& raised : alarms.alarms()) unordered.insert("alarm " + raised.ShortDebugString());
  for (const std::string& line : unordered) out << line << "\n";
  return out.str();
}

class ReleasedData : public testing::TestWithParam<Variant> {
 protected:
  // The URLs in the member list are Unix sockets relative to the members' common working directory, so the
  // recorded directories claim no port.
  void start(const TempDir& folder) {
    servers_.clear();
    std::string cluster;
    for (int i = 1; i <= GetParam().members; ++i)
      cluster += (i == 1 ? "m" : ",m") + std::to_string(i) + "=unix://peer:" + std::to_string(i);
    for (int i = 1; i <= GetParam().members; ++i) {
      const std::string name = "m" + std::to_string(i), peer = "unix://peer:" + std::to_string(i);
      const ServerSetup setup{.flags = {"--name", name, "--data-dir", name, "--listen-peer-urls", peer,
                                        "--initial-advertise-peer-urls", peer, "--initial-cluster", cluster,
                                        "--advertise-client-urls", "unix://client:" + std::to_string(i),
                                        "--strict-reconfig-check=false"},
                              .engine = "storage-" + GetParam().engine,
                              .launcher = {find_program("env"), "-C", folder.path()}};
      servers_.push_back(std::make_unique<Server>(quorate(), setup));
      servers_.back()->launch();
    }
    for (const auto& server : servers_) ASSERT_TRUE(server->wait_ready()) << server->log();
  }

  void stop() {
    for (const auto& server : servers_) EXPECT_EQ(server->stop(), 0) << server->log();
  }

  // The first round is in the engine's files after the restart. The second may be in the log alone.
  void make() {
    const TempDir folder;
    ASSERT_NO_FATAL_FAILURE(start(folder));
    write_round(*servers_[0], 100);
    api::CompactionRequest compaction;
    compaction.set_revision(kCompacted);
    compaction.set_physical(true);
    call(*servers_[0], "Compact", compaction);
    api::MemberAddRequest add;
    add.add_peerurls("unix://peer:9");
    add.set_islearner(true);
    api::MemberRemoveRequest remove;
    remove.set_id(call<api::MemberAddResponse>(*servers_[0], "MemberAdd", add).member().id());
    call(*servers_[0], "MemberRemove", remove);
    stop();
    ASSERT_NO_FATAL_FAILURE(start(folder));
    write_round(*servers_[0], 200);
    call(*servers_[0], "Alarm", alarm(api::AlarmRequest::ACTIVATE));

    // All variants of one size must agree.
    if (!std::filesystem::exists(GetParam().answers()))
      write_text(GetParam().answers(), describe(*servers_[0]));
    for (const auto& server : servers_) ASSERT_EQ(describe(*server), read_text(GetParam().answers()));
    if (!GetParam().killed) stop();
    for (const auto& server : servers_) server->kill9();
    // Log segments are mostly zeros, which go into the archive as holes.
    const Ended packed = run({{find_program("sh"), "-ec",
                               R"(cd "$0"; find m? -type f -size +64k -exec fallocate --dig-holes {} \;
                                  tar --sparse --sort=name --owner=0 --group=0 -czf "$1" m?)",
                               folder.path(), GetParam().archive()}},
                             Millis(120000));
    ASSERT_EQ(packed.code, 0) << packed.err;
  }

  const TempDir folder_;
  std::vector<std::unique_ptr<Server>> servers_;
};

TEST_P(ReleasedData, OpensWhole) {
  if (!env_or("QUORATE_MAKE_DATA", "").empty()) {
    ASSERT_NO_FATAL_FAILURE(make());
  }
  const Ended unpacked =
      run({{find_program("tar"), "--no-same-owner", "-xzf", GetParam().archive(), "-C", folder_.path()}});
  ASSERT_EQ(unpacked.code, 0) << unpacked.err;
  ASSERT_NO_FATAL_FAILURE(start(folder_));
  for (const auto& server : servers_) EXPECT_EQ(describe(*server), read_text(GetParam().answers()));

  // It takes writes, and what this build adds to the released files opens again.
  call(*servers_[0], "Alarm", alarm(api::AlarmRequest::DEACTIVATE));
  write_round(*servers_[0], 300);
  const std::string written = describe(*servers_[0]);
  EXPECT_NE(written.find("txn/300"), std::string::npos);
  stop();
  ASSERT_NO_FATAL_FAILURE(start(folder_));
  for (const auto& server : servers_) EXPECT_EQ(describe(*server), written);
}

std::vector<Variant> variants() {
  std::vector<Variant> all;
  for (const char* engine : {"rocksdb", "leveldb"})
    for (bool killed : {false, true})
      for (int members : {1, 3}) all.push_back({engine, killed, members});
  return all;
}

INSTANTIATE_TEST_SUITE_P(Release, ReleasedData, testing::ValuesIn(variants()),
                         [](const auto& test) { return test.param.name(); });

}  // namespace
}  // namespace quorate::test
