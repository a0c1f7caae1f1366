// The parts of SocketConnection, each without a connection.
#include <gtest/gtest.h>

#include "host/net/handshake_limiter.h"
#include "host/net/offer_table.h"
#include "host/net/sniff.h"
#include "support/host/echo_transport.h"

namespace quorate::host {
namespace {

plugin::ByteView bytes_of(std::string_view text) { return {text.data(), text.size()}; }

TEST(Sniff, RecognizesWhatTheListenerAllows) {
  using Kind = Sniffed::Kind;
  test::Echo echo;
  const auto transport = plugin::make<test::EchoTransport>(&echo);
  plugin::Transport* const transports[] = {transport.get()};
  const SniffOptions plain{.transports = transports};
  const SniffOptions all{.transports = transports, .allows_tls = true, .allows_offer = true};
  const std::string offer = offer_preface(0xfedcba9876543210);

  EXPECT_EQ(sniff(bytes_of("EC"), plain).kind, Kind::kNeedMore);
  EXPECT_EQ(sniff(bytes_of("ECHO more"), plain).transport, transport.get());
  EXPECT_EQ(sniff(bytes_of("\x16"), all).kind, Kind::kTls);
  EXPECT_EQ(sniff(bytes_of("\x16"), plain).kind, Kind::kUnknown);
  EXPECT_EQ(sniff(bytes_of(offer), all).member, 0xfedcba9876543210);
  EXPECT_EQ(sniff(bytes_of(offer.substr(0, 15)), all).kind, Kind::kNeedMore);
  EXPECT_EQ(sniff(bytes_of(offer + "x"), all).kind, Kind::kUnknown);
  EXPECT_EQ(sniff(bytes_of(offer), plain).kind, Kind::kUnknown);

  echo.preface.assign(kMaxSniffedBytes + 1, 'x');
  EXPECT_EQ(sniff(bytes_of(std::string(kMaxSniffedBytes - 1, 'x')), plain).kind, Kind::kNeedMore);
  EXPECT_EQ(sniff(bytes_of(std::string(kMaxSniffedBytes, 'x')), plain).kind, Kind::kUnknown);
}

TEST(OfferTable, KeepsTheNewestOfferOfEachMemberUpToItsLimit) {
  OfferTable<int> table;
  std::vector<int> connections(OfferTable<int>::kMaxOffers);
  for (size_t member = 0; member < connections.size(); ++member)
    EXPECT_EQ(table.add(member, &connections[member]), nullptr);
  int late = 0;
  EXPECT_EQ(table.add(1000, &late), &late);
  EXPECT_EQ(table.find(1000), nullptr);
  EXPECT_EQ(table.add(3, &late), &connections[3]);
  table.remove(&connections[3]);
  EXPECT_EQ(table.find(3), &late);
  table.remove(&late);
  EXPECT_EQ(table.find(3), nullptr);
}

TEST(HandshakeLimiter, LimitsEachHostAndTheTotalButLetsEveryHostBegin) {
  HandshakeLimiter limiter(/*max_total=*/12, /*max_per_host=*/10);
  std::vector<HandshakeLimiter::Ticket> tickets;
  const auto begin_all = [&](const std::string& host, bool is_peer) {
    const size_t before = tickets.size();
    while (auto ticket = limiter.try_begin(host + ":" + std::to_string(tickets.size()), is_peer))
      tickets.push_back(std::move(ticket));
    return tickets.size() - before;
  };
  EXPECT_EQ(begin_all("127.0.0.1", false), 10u);
  EXPECT_EQ(begin_all("127.0.0.1", true), HandshakeLimiter::kAlwaysAllowedPerHost);
  EXPECT_EQ(begin_all("127.0.0.2", false), HandshakeLimiter::kAlwaysAllowedPerHost);
  tickets.clear();
  EXPECT_EQ(begin_all("127.0.0.2", false), 10u);
}

}  // namespace
}  // namespace quorate::host
