// A storage plugin that misbehaves is named in the error, and no acknowledged write is lost.
#include <gtest/gtest.h>

#include "support/process_server/etcdctl.h"
#include "support/process_server/server.h"
#include "support/sanitizer.h"

namespace quorate::test {
namespace {

struct Case {
  const char* fault;  // see sample/plugin.cc
  const char* error;
};

bool has(const std::string& text, const std::string& part) { return text.find(part) != std::string::npos; }

class FaultyStorage : public testing::Test {
 protected:
  void SetUp() override {
    if (etcdctl().empty()) GTEST_SKIP() << "needs etcdctl";
    const std::string plugins = server_.folder() + "/faulty.toml";
    write_text(plugins, "[storage]\nplugin = 'storage-faulty'\npath = '" QUORATE_BINARY_DIR
                        "/tests/plugins/libstorage-faulty.so'\n");
    // Without a cache, reads reach the engine.
    server_.setup().flags = {"--plugins", plugins, "--cache-bytes=0"};
    ASSERT_TRUE(server_.start()) << server_.log();
    put("first");
    put("second");
    restart();
  }

  void set_fault(const std::string& fault) { write_text(server_.folder() + "/fault", fault); }
  Ended ctl(std::vector<std::string> words, const std::string& input = "") {
    words.insert(words.begin(), {etcdctl(), "--command-timeout=10s", "--endpoints", server_.endpoint()});
    return run({words, {}, input});
  }
  // False: not acknowledged.
  bool put(const std::string& key) {
    if (ctl({"put", key, "value of " + key}).code != 0) return false;
    keys_.push_back(key);
    return true;
  }
  bool logs(const std::string& text) {
    return wait_until(Millis(30'000), [&] { return has(server_.log(), text); });
  }
  void expect_all_keys() {
    const Ended all = ctl({"get", "", "--prefix"});
    for (const std::string& key : keys_)
      EXPECT_TRUE(has(all.out, "value of " + key + "\n")) << key << all.err;
  }
  void restart() {
    if (server_.process().running()) server_.kill9();
    set_fault("");
    ASSERT_TRUE(server_.start()) << server_.log();
    expect_all_keys();
  }
  void expect_exit(const std::string& error) {
    EXPECT_EQ(server_.process().wait(Millis(60'000)), 1) << server_.log();
    const std::string last = split_lines(server_.log()).back();
    EXPECT_TRUE(has(last, "\"fatal\"") && has(last, "storage-faulty") && has(last, error)) << last;
  }

  Server server_{quorate()};
  std::vector<std::string> keys_;
};

TEST_F(FaultyStorage, AFailedWriteIsRepeatedFromMemoryOrTheLog) {
  for (const Case& c :
       {Case{"write throws", "planted"},
        {"write runs out of memory", "out of memory"},
        {"write invents a code", "unknown status code 99"},
        {"write drops batches", "write() returned ok, but a new view does not have the batch"}}) {
    for (const bool is_killed : {false, true}) {
      SCOPED_TRACE(c.fault);
      set_fault(c.fault);
      ASSERT_TRUE(put(c.fault + std::to_string(is_killed)));
      ASSERT_TRUE(logs(std::string("storage-faulty: ") + c.error)) << server_.log();
      expect_all_keys();
      if (!is_killed) {
        set_fault("");
        EXPECT_EQ(ctl({"endpoint", "hashkv"}).code, 0);  // waits until the engine has everything
        EXPECT_EQ(server_.stop(), 0) << server_.log();
      }
      restart();
    }
  }
}

TEST_F(FaultyStorage, TheStatusNamesAnEngineWhoseWritesFail) {
  set_fault("write throws");
  ASSERT_TRUE(put("third"));
  EXPECT_TRUE(wait_until(Millis(30'000), [&] {
    return has(ctl({"endpoint", "status"}).out, "storage-faulty has failed");
  }));
}

TEST_F(FaultyStorage, ABadReadFailsWithThePluginsName) {
  for (const Case& c : {Case{"read throws", "planted"},
                        {"read invents a code", "unknown status code 99"},
                        {"read omits results", "multi_get() returned ok without all results"},
                        {"read returns null", "multi_get() returned a null pointer"},
                        {"read shifts positions", "multi_get() returned a result that was not asked for"},
                        {"read repeats results", "multi_get() returned a result that was not asked for"},
                        {"view is null", "new_read_view() returned no view"},
                        {"read shortens values", "fails its checksum"}}) {
    SCOPED_TRACE(c.fault);
    set_fault(c.fault);
    const Ended read = ctl({"txn"}, "\nget first\n\n\n");  // etcdctl would retry a get
    EXPECT_EQ(read.out, "");
    EXPECT_TRUE(has(read.err, "storage-faulty") && has(read.err, c.error)) << read.err;
    set_fault("");
    expect_all_keys();
  }
}

TEST_F(FaultyStorage, AScanOutOfOrderFailsAHashAndAStart) {
  const std::string error = "storage-faulty: scan() returned a key out of order";
  set_fault("scan descends");
  const Ended hash = ctl({"endpoint", "hashkv"});
  EXPECT_TRUE(has(hash.err, error)) << hash.out << hash.err;
  server_.kill9();
  EXPECT_FALSE(server_.start());
  EXPECT_TRUE(has(server_.log(), error)) << server_.log();
  restart();
}

TEST_F(FaultyStorage, AnEscapedExceptionEndsTheProcess) {
  set_fault("write throws unguarded");
  put("third");
  // Under ThreadSanitizer, g++ terminates without catching the exception, so its text is lost.
  expect_exit(kSanitized ? "write() let an exception escape" : "write() let an exception escape: planted");
  restart();
  set_fault("write terminates");
  put("fourth");
  expect_exit("write() let an exception escape, or called terminate()");
  restart();
}

TEST_F(FaultyStorage, ACallThatHangsEndsTheProcess) {
  server_.setup().flags.emplace_back("--storage-call-timeout=3s");
  restart();
  set_fault("write hangs");
  put("third");
  expect_exit("write() has not returned");
  restart();
  set_fault("read hangs");
  const Process reader({{etcdctl(), "--endpoints", server_.endpoint(), "get", "first"}, {}, {}},
                       server_.folder() + "/reader");
  expect_exit("multi_get() has not returned");
  restart();
}

TEST_F(FaultyStorage, ACompactionMayTakeLongerThanOtherCalls) {
  server_.setup().flags.emplace_back("--storage-call-timeout=2s");
  restart();
  set_fault("compact hangs");
  EXPECT_NE(ctl({"defrag", "--command-timeout=4s"}).code, 0);
  EXPECT_TRUE(put("third")) << server_.log();
  set_fault("");
  EXPECT_EQ(server_.stop(), 0) << server_.log();
}

}  // namespace
}  // namespace quorate::test
