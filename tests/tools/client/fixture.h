// Servers as processes, and a TCP relay that loses or delays bytes.
#pragma once

#include <gtest/gtest.h>

#include <atomic>
#include <memory>
#include <mutex>
#include <string>
#include <thread>
#include <vector>

#include "quorate/client/concurrency.h"
#include "quorate/client/connection.h"
#include "support/process.h"

namespace quorate::client {

using test::Millis;

constexpr Millis kLimit{60000};

#define ASSERT_OK(expression)                         \
  do {                                                \
    const Status checked = status_of(expression);     \
    ASSERT_TRUE(checked.ok()) << checked.to_string(); \
  } while (false)

inline Status status_of(const Status& status) { return status; }
template <class T>
Status status_of(const Result<T>& result) {
  return result.status();
}

// Throws, which fails the test.
template <class T>
T must(Result<T> result) {
  if (!result.ok()) throw std::runtime_error(result.status().to_string());
  return std::move(*result);
}

inline bool eventually(const std::function<bool()>& condition) { return test::wait_until(kLimit, condition); }

// With timeouts that suit a busy machine.
Options options_for(std::vector<std::string> endpoints);
inline Client client_for(std::vector<std::string> endpoints) {
  return must(Client::connect(options_for(std::move(endpoints))));
}

std::string quorate_binary();
// Runs etcdctl's v3 commands.
test::Command etcdctl(const std::string& endpoint, const std::vector<std::string>& arguments);

class Members {
 public:
  // Starts a cluster. Without `url`, waits until every member serves; with it, that is the client URL.
  Members(std::string binary, size_t size, std::vector<std::string> flags = {}, std::string url = {});

  std::vector<std::string> endpoints() const;
  std::string endpoint(size_t i = 0) const;
  uint16_t port(size_t i = 0) const { return members_[i].port; }
  test::Process& process(size_t i = 0) { return *members_[i].process; }
  void launch(size_t i);
  size_t leader();

 private:
  struct Member {
    uint16_t port = test::free_port();
    std::string peer_url = "http://127.0.0.1:" + std::to_string(test::free_port());
    std::unique_ptr<test::Process> process;
  };

  const std::string binary_;
  const std::vector<std::string> flags_;
  const std::string url_;
  test::TempDir dir_;
  std::vector<Member> members_;
};

// Runs against Quorate, the etcd on the PATH, and QUORATE_ETCD_NEW if that is set.
class ServerTest : public testing::TestWithParam<std::string> {
 public:
  static std::vector<std::string> servers();
  static std::string name(const testing::TestParamInfo<std::string>& info) { return info.param; }

 protected:
  void SetUp() override;
  static std::string binary();
};

class Relay {
 public:
  enum class Mode {
    kForward,
    kRefuse,         // closes every connection
    kDropResponses,  // requests still arrive
    kHoldRequests,   // they wait in the socket until the mode changes
  };

  explicit Relay(uint16_t target, Mode mode = Mode::kForward);
  ~Relay();

  std::string endpoint() const { return "127.0.0.1:" + std::to_string(port_); }
  // Returns when it is in effect.
  void set(Mode mode);

 private:
  struct Pair {
    int client, server;
  };
  void step();

  const uint16_t target_;
  const uint16_t port_ = test::free_port();
  int listener_;
  std::vector<Pair> pairs_;
  std::atomic<Mode> mode_;
  std::atomic<uint64_t> steps_ = 0;
  std::jthread thread_;
};

}  // namespace quorate::client
