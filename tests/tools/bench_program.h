// What the tests of quorate-bench share: the program, and a member to run it against.
#pragma once

#include <gtest/gtest.h>

#include <filesystem>
#include <nlohmann/json.hpp>

#include "compare/cluster.h"
#include "support/process.h"

namespace quorate::test::bench_program {

namespace fs = std::filesystem;
using bench::format;
using nlohmann::json;

inline constexpr const char* kBench = QUORATE_BINARY_DIR "/bin/quorate-bench";
inline constexpr const char* kQuorate = QUORATE_BINARY_DIR "/bin/quorate";
inline constexpr Millis kLimit{200000};

#define EXPECT_CONTAINS(text, part) EXPECT_NE((text).find(part), std::string::npos) << (text)

inline Command command_of(const std::string& program, const std::string& words) {
  Command command{bench::split(words, ' ')};
  command.argv.insert(command.argv.begin(), program);
  return command;
}

inline Ended run_bench(const std::string& words) { return run(command_of(kBench, words), kLimit); }

inline std::string etcd_binary() { return env_or("QUORATE_ETCD", find_program("etcd")); }

// One member, and etcdctl as an independent witness.
class Member {
 public:
  explicit Member(const std::string& binary, const std::string& flags = "", const std::string& tls_flags = "")
      : url_(format("%s://127.0.0.1:%d", tls_flags.empty() ? "http" : "https", free_port())),
        ctl_flags_(tls_flags),
        process_(command_of(binary, format("--data-dir=%s --listen-client-urls=%s --advertise-client-urls=%s "
                                           "--listen-peer-urls=http://127.0.0.1:%d %s",
                                           (dir_ / "data").c_str(), url_.c_str(), url_.c_str(), free_port(),
                                           flags.c_str())),
                 dir_ / "log") {
    EXPECT_TRUE(wait_until(Millis(60000), [&] { return ctl("get x").code == 0; })) << process_.err();
  }

  const std::string& url() const { return url_; }
  void signal(int number) { process_.signal(number); }

  Ended ctl(const std::string& words) const {
    return run(command_of(find_program("etcdctl"),
                          format("--endpoints=%s %s %s", url_.c_str(), ctl_flags_.c_str(), words.c_str())));
  }
  json get(const std::string& words) const { return json::parse(ctl("get -w json " + words).out); }
  uint64_t revision() const { return get("x")["header"]["revision"]; }
  uint64_t count(const std::string& prefix) const {
    return get("--limit=1 --prefix " + prefix).value("count", 0);
  }

  Ended bench(const std::string& words) const { return run_bench("--endpoints=" + url_ + " " + words); }
  // The result of a run that must succeed.
  json result(const std::string& words) const {
    const Ended ended = bench(words + " --output=json");
    EXPECT_EQ(ended.code, 0) << words << "\n" << ended.out << ended.err;
    return ended.out.empty() ? json::object() : json::parse(ended.out);
  }

 private:
  TempDir dir_;
  std::string url_, ctl_flags_;
  Process process_;
};

}  // namespace quorate::test::bench_program
