// Whom a call counts for, when connections are shared.
#include "peer/acceptor.h"

#include <gtest/gtest.h>

#include "peer/methods.h"
#include "peer/sealed.h"
#include "support/fake_connection.h"

namespace quorate::peer {
namespace {

class SharedConnections : public testing::Test {
 protected:
  using Wire = plugin::Ref<test::FakeConnection>;
  struct Responses final : plugin::Counted<plugin::ServerWriter> {
    void headers(plugin::View<plugin::Header>) noexcept override {}
    void write(plugin::View<plugin::Buffer>) noexcept override {}
    uint64_t queued_bytes() noexcept override { return 0; }
    void request(uint64_t) noexcept override {}
    void finish(uint32_t, plugin::ByteView, plugin::View<plugin::Header>) noexcept override {}
  };

  void send(const Wire& wire, std::string_view method, const std::string& sender,
            const std::string& request) {
    const plugin::Header header{{kSenderHeader.data(), kSenderHeader.size()}, {sender.data(), sender.size()}};
    plugin::CallInfo info;
    info.method = {method.data(), method.size()};
    info.metadata = {&header, sender.empty() ? 0u : 1u};
    info.connection = wire.get();
    acceptor_.on_call(info, plugin::make<Responses>().get(), streams_.emplace_back().out());
    std::string bytes;
    for (const plugin::Buffer& part :
         seal_question(method, plugin::Buffer::copy_of({request.data(), request.size()})))
      bytes.append(part.chars(), part.size());
    if (streams_.back()) streams_.back()->on_message(plugin::Buffer::copy_of({bytes.data(), bytes.size()}));
  }
  std::string greet(const Wire& wire, uint64_t member, uint64_t handshake) {
    const Hello hello{.from = MemberId(member), .handshake = handshake};
    send(wire, kHelloMethod, "", encode(hello));
    return sender_name(hello);
  }
  // 0: the call is refused.
  uint64_t caller(const Wire& wire, const std::string& sender) {
    send(wire, kAskMethod, sender, "x");
    return std::exchange(caller_, 0);
  }

  const Wire a_ = plugin::make<test::FakeConnection>(plugin::TransportLimits(), 1);
  const Wire b_ = plugin::make<test::FakeConnection>(plugin::TransportLimits(), 2);
  uint64_t caller_ = 0;
  std::vector<plugin::Ref<plugin::StreamReader>> streams_;
  Acceptor acceptor_{
      {.on_hello = [](const Hello&, Welcome*) { return std::nullopt; },
       .on_request = [this](const Request& request, Answer) { return (caller_ = request.from.value) != 0; },
       .on_left = [](MemberId) {},
       .on_traffic = [](MemberId, uint64_t, uint64_t) {}}};
};

TEST_F(SharedConnections, ACallCountsForTheHandshakeThatItNames) {
  const std::string one = greet(a_, 1, 9), two = greet(a_, 2, 9);
  EXPECT_EQ(caller(a_, two), 2u);
  EXPECT_EQ(caller(b_, one), 1u);
  EXPECT_EQ(caller(a_, ""), 0u);
  EXPECT_EQ(caller(a_, "1-8"), 0u);
  acceptor_.disconnect(MemberId(1));
  EXPECT_EQ(caller(a_, one), 0u);
  EXPECT_EQ(caller(a_, two), 2u);
  EXPECT_FALSE(a_->close_asked());
}

TEST_F(SharedConnections, ACallNeedsTheCertificateNameOfItsHandshake) {
  a_->mutable_info().principal = {"one", 3};
  const std::string one = greet(a_, 1, 9);
  EXPECT_EQ(caller(a_, one), 1u);
  EXPECT_EQ(caller(b_, one), 0u);
}

}  // namespace
}  // namespace quorate::peer
