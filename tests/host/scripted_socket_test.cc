// Scripted runs of SocketConnection, which the simulator replaces. scripts/sim-compare compares their
// records.
#include <gtest/gtest.h>

#include <cstdlib>
#include <random>

#include "base/durations.h"
#include "socket_script.h"

namespace quorate::host::script {
namespace {

using plugin::CloseMode;
using plugin::ListenerRole;
using Security = Script::Security;

std::string letters(size_t size) {
  std::string text(size, 'a');
  for (size_t i = 0; i < size; ++i) text[i] = static_cast<char>('a' + i % 23);
  return text;
}

std::string offer_of(char member) { return "quorcall" + std::string(7, '\0') + member; }

TEST(ScriptedSocket, APrefaceMayArriveByteByByte) {
  Script script(0, ListenerRole::kClient, Security::kPlaintext);
  Link& link = script.accept();
  for (const char byte : std::string("SCRIP")) script.peer_writes(link, {byte});
  EXPECT_FALSE(link.has_session);
  script.peer_writes(link, "T" + letters(9000));
  EXPECT_EQ(link.received, kPreface + letters(9000));
}

TEST(ScriptedSocket, ShortWritesKeepTheOrderAndWakeTheSessionOnce) {
  Script script(0, ListenerRole::kClient, Security::kPlaintext);
  Link& link = script.accept();
  script.peer_writes(link, kPreface);
  script.send(link, letters(200'000), 700);
  EXPECT_GT(script.hub().queued, Script::kSendMark);
  EXPECT_EQ(script.count("on_writable"), 0u);
  script.peer_reads(link);
  EXPECT_EQ(link.arrived, link.sent);
  EXPECT_EQ(script.count("on_writable"), 1u);
  EXPECT_EQ(script.hub().queued, 0u);
}

TEST(ScriptedSocket, AGracefulCloseSendsEverythingAndThenLingersForASecond) {
  Script script(0, ListenerRole::kClient, Security::kTls);
  Link& link = script.accept();
  script.peer_writes(link, std::string(kHello) + kPreface);
  script.send(link, letters(50'000));
  script.on_loop([&] { link.connection->close(CloseMode::kGraceful); });
  EXPECT_TRUE(link.has_session);
  script.peer_reads(link);
  EXPECT_EQ(link.arrived, kHello + ("~" + link.sent) + kCloseNotify);
  EXPECT_TRUE(link.peer_saw_end);
  EXPECT_EQ(script.count("on_closed: ok"), 1u);
  script.advance(kSecond - 1);
  EXPECT_EQ(script.hub().all.size(), 1u);
  script.advance(1);
  EXPECT_EQ(script.hub().all.size(), 0u);
}

TEST(ScriptedSocket, AFailedHandshakeSendsItsAlertAndFreesASlotForAnother) {
  Script script(0, ListenerRole::kClient, Security::kTls);
  Link& first = script.accept();
  script.accept();
  EXPECT_FALSE(script.accept().has_filter);
  EXPECT_EQ(script.count("too many TLS handshakes"), 1u);
  script.peer_writes(first, {kBadRecord});
  script.peer_reads(first);
  EXPECT_TRUE(first.arrived.starts_with("alert"));
  EXPECT_TRUE(script.accept().has_filter);
}

TEST(ScriptedSocket, ANewerOfferReplacesTheOlderAndIsTakenOnce) {
  Script script(0, ListenerRole::kPeer, Security::kPlaintext);
  Link& older = script.accept();
  Link& newer = script.accept();
  script.peer_writes(older, offer_of(7));
  script.peer_writes(newer, offer_of(7).substr(0, 11));
  script.peer_writes(newer, offer_of(7).substr(11));
  script.peer_reads(older);
  EXPECT_TRUE(older.peer_saw_end);
  script.take_offer(7);
  EXPECT_TRUE(newer.has_session);
  script.take_offer(7);
  EXPECT_EQ(script.count("no offer"), 1u);
}

TEST(ScriptedSocket, AnOfferThatIsBeingClosedCannotBeTaken) {
  Script script(0, ListenerRole::kPeer, Security::kPlaintext);
  Link& link = script.accept();
  script.peer_writes(link, offer_of(7));
  script.on_loop([&] { link.connection->close(CloseMode::kGraceful); });
  script.take_offer(7);
  EXPECT_FALSE(link.has_session);
  EXPECT_EQ(script.count("no offer"), 1u);
}

// Takes random steps, of which most make sense for the connection's state.
class RandomScript {
 public:
  explicit RandomScript(uint64_t seed)
      : random_(seed),
        is_peer_(seed % 2 == 0),
        script_(seed, is_peer_ ? ListenerRole::kPeer : ListenerRole::kClient,
                static_cast<Security>(seed / 2 % 3)) {}

  void run() {
    open();
    for (int step = 0; step < 120; ++step) {
      script_.reads_ahead = below(2) == 0;
      auto& links = script_.links();
      Link& link = links[links.size() - 1 - below(std::min<size_t>(links.size(), 3))];
      if (below(12) == 0) {
        open();
      } else if (below(6) == 0) {
        disturb(link);
      } else if (link.has_session) {
        use(link);
      } else {
        introduce(link);
      }
    }
    for (Link& link : script_.links()) {
      script_.peer_reads(link);
      if (link.has_filter || link.sent.empty() || link.is_offered) continue;
      EXPECT_TRUE(link.sent.starts_with(link.arrived)) << "link " << link.number;
    }
  }

 private:
  size_t below(size_t limit) { return random_() % limit; }
  size_t any_size() { return 1 + below(size_t{2} << below(17)); }
  char any_member() { return static_cast<char>(1 + below(2)); }

  void open() {
    if (!is_peer_ || below(2) == 0) {
      script_.accept(below(3) == 0 ? "127.0.0.4:1000" : "127.0.0.2:1000");
    } else {
      script_.dial(below(2) == 0 ? std::optional<uint64_t>(9) : std::nullopt);
    }
  }

  void introduce(Link& link) {
    const std::string preface = kPreface, hello = kHello;
    const std::string openings[] = {preface,
                                    preface + letters(any_size()),
                                    hello,
                                    hello + preface,
                                    hello + preface,
                                    offer_of(any_member()),
                                    hello + offer_of(any_member())};
    const std::string& opening = openings[below(std::size(openings))];
    const size_t split = below(2) == 0 ? opening.size() : 1 + below(std::min<size_t>(opening.size(), 16));
    script_.peer_writes(link, opening.substr(0, split));
    if (split < opening.size() && below(8) != 0) script_.peer_writes(link, opening.substr(split));
    if (below(2) == 0) script_.take_offer(static_cast<uint64_t>(any_member()));
  }

  void use(Link& link) {
    SocketConnection& connection = *link.connection;
    switch (below(10)) {
      case 0:
      case 1:
        return script_.peer_writes(link, letters(any_size()));
      case 2:
      case 3: {
        const size_t size = any_size();
        return script_.send(link, letters(size), 64 + any_size());
      }
      case 4:
        return script_.peer_reads(link, any_size());
      case 5:
        return script_.on_loop([&] { below(3) == 0 ? connection.pause_read() : connection.resume_read(); });
      case 6:
        return script_.on_loop(
            [&] { connection.arm(below(5) == 0 ? 0 : script_.now_ns() + below(3 * kSecond)); });
      case 7:
        return script_.on_loop([&] { connection.request_flush(); });
      case 8:
        return script_.on_loop([&] { script_.record(&link, std::to_string(connection.queued_bytes())); });
      default:
        return script_.advance(below(kSecond));
    }
  }

  void disturb(Link& link) {
    const std::string surprises[] = {{kBadData},  {kBadRecord},         {kCloseNotify},
                                     "quorTCP\n", "GET / HTTP/1.1\r\n", kHello};
    SocketConnection& connection = *link.connection;
    switch (below(9)) {
      case 0:
      case 1:
        return script_.peer_writes(link, surprises[below(std::size(surprises))]);
      case 2:
        return script_.peer_shuts_down(link);
      case 3:
        return script_.peer_closes(link);
      case 4:
        return script_.on_loop(
            [&] { connection.close(below(4) == 0 ? CloseMode::kAbort : CloseMode::kGraceful); });
      case 5:
        return script_.on_loop([&] { connection.drain(); });
      case 6:
        if (!link.has_filter) return;
        script_.on_loop([&] { connection.on_filter_job_begun(); });
        script_.peer_writes(link, kHello);
        return script_.on_loop([&] { connection.on_filter_job_done(); });
      default:
        return script_.advance(below(4) == 0 ? 61 * kSecond : below(11 * kSecond));
    }
  }

  std::mt19937_64 random_;
  const bool is_peer_;
  Script script_;
};

TEST(ScriptedSocket, RandomStepsLeaveNothingBehind) {
  const char* const wanted = std::getenv("QUORATE_SIM_SEEDS");
  const uint64_t seeds = wanted != nullptr ? std::strtoull(wanted, nullptr, 10) : 60;
  for (uint64_t seed = 1; seed <= seeds && !HasFailure(); ++seed) {
    SCOPED_TRACE("seed " + std::to_string(seed));
    RandomScript(seed).run();
  }
}

TEST(ScriptedSocket, AnIdleConnectionDoesNotGrow) { EXPECT_LE(sizeof(SocketConnection), 688u); }

}  // namespace
}  // namespace quorate::host::script
