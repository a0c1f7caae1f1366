// What auth-tls remembers of clients' certificates, for how long, and how much of it the metrics show.
#include "plugins/auth-tls/seen_clients.h"

#include <gtest/gtest.h>

#include "host/serve/channel_metrics.h"
#include "support/tls/pki.h"

namespace quorate::tls {
namespace {

struct ReportingChannel final : plugin::Counted<plugin::Channel>, plugin::ChannelHealth {
  void* query(const char*) noexcept override { return static_cast<ChannelHealth*>(this); }
  plugin::Status secure(const plugin::ConnectionInfo&, plugin::Side, plugin::ByteView, plugin::ByteView,
                        plugin::Filter**) noexcept override {
    return plugin::Status(plugin::Code::kUnsupported);
  }
  void add_host(plugin::ListenerRole, plugin::ByteView) noexcept override {}
  void report(plugin::ChannelHealthSink* sink) noexcept override { seen.report(sink); }
  SeenClients seen;
};

class SeenClientsTest : public testing::Test {
 protected:
  SeenClientsTest() { pass_days(0); }

  void pass_days(int64_t days) { channel_->seen.update(policy_, now_s_ += days * 86400); }
  SeenClients::Hold connect(const std::string& user, int from_days, int until_days) {
    Handshake handshake;
    handshake.chain = {ca_.issue({.from_days = from_days, .until_days = until_days}).certificate,
                       ca_.certificate};
    handshake.serials = {x509::serial_of(handshake.chain[0].get())};
    return channel_->seen.add(user, handshake, *policy_);
  }
  std::string users() const {
    telemetry::MetricsWriter page;
    host::write_certificate_users(channel_.get(), &page);
    return page.text();
  }
  bool is_due(const std::string& user) const { return users().find('"' + user + '"') != std::string::npos; }

  test::Credential ca_ = test::Credential::authority("ca");
  const std::shared_ptr<Policy> policy_ =
      std::make_shared<Policy>(EndpointOptions(), ProtocolOptions(), Credentials());
  const plugin::Ref<ReportingChannel> channel_ = plugin::make<ReportingChannel>();
  int64_t now_s_ = std::time(nullptr);
};

TEST_F(SeenClientsTest, AnOldConnectionCountsAndAClientThatHasLeftDoesNot) {
  SeenClients::Hold open = connect("stays", 0, 365);
  connect("leaves", 0, 365);
  pass_days(350);
  EXPECT_EQ(users(), "");
  pass_days(2);
  EXPECT_TRUE(is_due("stays"));
  EXPECT_FALSE(is_due("leaves"));
  open.reset();
  pass_days(1);
  EXPECT_TRUE(is_due("stays"));
  pass_days(1);
  EXPECT_FALSE(is_due("stays"));
}

TEST_F(SeenClientsTest, OneRenewedReplicaDoesNotHideAnother) {
  SeenClients::Hold open = connect("app", -364, 1);
  connect("app", 0, 365);
  EXPECT_TRUE(is_due("app"));
  open.reset();
  EXPECT_FALSE(is_due("app"));
}

TEST_F(SeenClientsTest, AConnectionMayOutlastAShortLivedCertificate) {
  const SeenClients::Hold fresh = connect("fresh", 0, 10), late = connect("late", -9, 1);
  EXPECT_TRUE(is_due("late"));
  pass_days(9);
  EXPECT_EQ(users(), "");
}

TEST_F(SeenClientsTest, ACertificateEndsWithItsCa) {
  ca_ = test::Credential::make({.from_days = -900, .until_days = 5, .is_ca = true}, nullptr);
  connect("app", 0, 365);
  EXPECT_TRUE(is_due("app"));
}

TEST_F(SeenClientsTest, KeepsAndShowsOnlyThoseThatEndFirst) {
  const SeenClients::Hold last = connect("last", -300, 10);
  for (size_t i = 0; i < SeenClients::kMaxCertificates; ++i) connect(std::to_string(i), -300, 5);
  connect(std::string(1000, 'x'), -300, 1);
  EXPECT_TRUE(is_due(std::string(SeenClients::kMaxUserBytes, 'x')));
  EXPECT_EQ(std::ranges::count(users(), '{'), 32);
  pass_days(2);
  EXPECT_EQ(users(), "");
}

}  // namespace
}  // namespace quorate::tls
