// The limit on open files: how it is divided, and a real server under low limits.
#include "libs/io/base/descriptors.h"

#include <filesystem>

#include "rpc.grpc.pb.h"
#include "support/host/net_fixture.h"
#include "support/process_server/server.h"

namespace quorate::host::test {
namespace {

using quorate::test::Millis;
using quorate::test::Server;
using quorate::test::ServerSetup;
using quorate::test::wait_until;

TEST(Descriptors, ClientsGetWhatWalAndEngineDoNotNeed) {
  EXPECT_EQ(plan_descriptors(65536, 512).max_clients, 65536u - 150 - 2 * 512);
  EXPECT_EQ(plan_descriptors(1024, 0).max_clients, 874u);
  EXPECT_EQ(plan_descriptors(1024, 512).max_clients, 256u);
  EXPECT_EQ(plan_descriptors(3, 512).max_clients, 1u);
  for (const uint64_t engine_files : {0u, 512u, 50'000u}) {
    const uint64_t wanted = plan_descriptors(1024, engine_files).wanted;
    EXPECT_EQ(wanted - plan_descriptors(wanted, engine_files).max_clients, 150 + 2 * engine_files);
  }
}

TEST(Descriptors, TheEngineGetsMoreWhereClientsAndMemoryAllow) {
  constexpr uint64_t kGiB = 1U << 30;
  for (const uint64_t limit : {3U, 1024U, 2048U}) EXPECT_EQ(engine_files_for(limit, 64 * kGiB), 512U);
  EXPECT_EQ(engine_files_for(524288, kGiB / 4), 512U);
  EXPECT_EQ(engine_files_for(524288, 4 * kGiB), 4096U);
  EXPECT_EQ(engine_files_for(UINT64_MAX, 64 * kGiB), 16384U);
  EXPECT_GT(engine_files_for(20'000, 4 * kGiB), 1030U);
  for (const uint64_t limit : {2148U, 4096U, 20'000U, 65536U, 100'000U}) {
    const DescriptorPlan plan = plan_descriptors(limit, engine_files_for(limit, 64 * kGiB));
    EXPECT_GE(plan.max_clients * 100, plan_descriptors(limit, 512).max_clients * 94) << limit;
    EXPECT_LE(plan.wanted, limit);
  }
}

size_t open_descriptors(Server& server) {
  const std::filesystem::directory_iterator all("/proc/" + std::to_string(server.process().pid()) + "/fd");
  return static_cast<size_t>(std::distance(begin(all), end(all)));
}

// HTTP/2 clients that send their preface and then nothing.
std::vector<Client> idle_clients(const Server& server, size_t count) {
  const std::string preface = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + std::string("\0\0\0\4\0\0\0\0\0", 9);
  std::vector<Client> clients(count);
  for (Client& client : clients) {
    client.connect(server.endpoint());
    EXPECT_TRUE(wait_until(Millis(10'000), [&] { return client.write(preface) > 0; }));
  }
  return clients;
}

ServerSetup limited_to(const std::string& soft_and_hard) {
  ServerSetup setup;
  setup.launcher = {quorate::test::find_program("prlimit"), "--nofile=" + soft_and_hard};
  return setup;
}

TEST(Descriptors, TheSoftLimitIsRaisedToTheHardLimit) {
  if (raise_open_file_limit() < 4096) GTEST_SKIP() << "the hard limit on open files is below 4096";
  Server server(quorate::test::quorate(), limited_to("1024:4096"));
  ASSERT_TRUE(server.start()) << server.log();
  std::vector<Client> clients = idle_clients(server, 1100);
  for (Client& client : clients) {
    std::string settings;
    ASSERT_TRUE(wait_until(Millis(20'000), [&] { return client.read(&settings) && !settings.empty(); }));
  }
  EXPECT_EQ(server.log().find("limit on open files"), std::string::npos) << server.log();
}

TEST(Descriptors, IdleClientsLeaveDescriptorsForWalSegmentsAndTables) {
  if (raise_open_file_limit() < 1024) GTEST_SKIP() << "the hard limit on open files is below 1024";
  Server server(quorate::test::quorate(), limited_to("1024:1024"));
  ASSERT_TRUE(server.start()) << server.log();
  EXPECT_NE(server.log().find("the limit on open files is low"), std::string::npos) << server.log();
  const auto kv = etcdserverpb::KV::NewStub(server.connect());
  const auto put = [&](int i) {
    grpc::ClientContext context;
    etcdserverpb::PutRequest request;
    etcdserverpb::PutResponse response;
    request.set_key(std::to_string(i));
    request.mutable_value()->assign(1u << 20, 'v');
    return kv->Put(&context, request, &response).error_message();
  };
  ASSERT_EQ(put(0), "");
  const std::vector<Client> clients = idle_clients(server, 870);
  ASSERT_TRUE(wait_until(Millis(20'000),
                         [&] { return server.log().find("connection limit reached") != std::string::npos; }));
  EXPECT_GE(1024 - open_descriptors(server), kDefaultEngineFiles + 100);
  for (int i = 1; i < 70; ++i) ASSERT_EQ(put(i), "") << server.log();  // two new WAL segments, and tables
}

}  // namespace
}  // namespace quorate::host::test
