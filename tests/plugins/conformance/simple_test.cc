// The SDK's bases for small plugins. tests/plugins/templates.sh checks the templates that use them.
#include "plugins/conformance/checker.h"
#include "quorate/plugin/auth_simple.h"

namespace quorate::check {
namespace {

using plugin::Code;
using plugin::Status;

TEST(SimpleEngine, KeepsTheRulesUnderSimulatedFaults) {
  expect_pass(
      {"storage", broken("storage-simple"),
       "--only=create,options,host-files,reads,scan-order,misuse,marks,close,statistics,lock,read-only,"
       "synced-writes,atomic-batches,durable-open,concurrent-views,close-under-views,space,disk-full,"
       "io-errors"},
      {});
}

TEST(SimpleEngine, HidesNoBugFromTheChecker) {
  const std::string file = broken("storage-simple"), only = "--only=reads,scan-order,atomic-batches";
  expect_broken({"storage", file, only, "fault=splits-batches"}, "atomic-batches", "torn");
  expect_broken({"storage", file, only, "fault=shows-later-writes"}, "reads", "which it must not see");
  expect_broken({"storage", file, only, "fault=scans-signed"}, "scan-order", "scan()");
}

// After kRetryable, the core would write again to an engine that may hold half a batch.
TEST(SimpleEngine, AnExceptionEndsTheWritesButNotTheReads) {
  Engine engine("storage-memory", {{"fault", "throws-in-write"}});
  const plugin::Descriptor* loaded = &test::load_plugin(broken("storage-simple"));
  engine.target.descriptor = [loaded] { return loaded; };
  engine.target.capabilities = loaded->capabilities;
  Subject subject(engine.target);
  subject.must_open();
  const Change put = {plugin::WriteKind::kPut, 0, "k", "v"};
  subject.must_write({put}, 1);
  EXPECT_EQ(subject.write({put, put}, 2).code(), Code::kIo);
  EXPECT_EQ(subject.write({put}, 2).code(), Code::kIo);
  EXPECT_EQ(subject.store()->sync(1).code(), Code::kIo);
  EXPECT_EQ(subject.durable_mark(), 0u);
  Answers answers;
  EXPECT_TRUE(subject.view()->get(0, {"k", 1}, &answers).ok());
  EXPECT_EQ(subject.statistics().count("simple.option.fault=throws-in-write"), 1u);
}

constexpr uint64_t kNow = 1000;

// The token says what to do.
struct ScriptedVerifier final : plugin::SimpleVerifier {
  Status verify(std::string_view token, User* user) const override {
    if (token == "throw") throw std::runtime_error("the backend is down");
    if (token == "foreign") return Status(Code::kNotFound);
    user->name = "alice";
    if (token != "no role") user->roles = {"app"};
    if (token == "expired") user->expires_unix_s = kNow;
    if (token == "expiring") user->expires_unix_s = kNow + 3;
    if (token == "uncached") user->cache_seconds = 0;
    return {};
  }
};

TEST(SimpleVerifier, CompletesEachRequestOnce) {
  struct FixedClock final : plugin::Counted<plugin::Clock> {
    uint64_t monotonic_ns() noexcept override { return 0; }
    uint64_t unix_ns() noexcept override { return kNow * 1'000'000'000; }
  };
  struct Recorder final : plugin::Counted<plugin::Completion> {
    void accept(const plugin::PrincipalInfo& info) noexcept override {
      text.append(info.name.chars(), info.name.size).append(" until " + std::to_string(info.expires_unix_s));
    }
    void reject(const Status& why) noexcept override { text += plugin::code_name(why.code()); }
    std::string text;
  };
  const auto clock = plugin::make<FixedClock>();
  const auto files = plugin::make<test::FaultFiles>();
  const auto host = plugin::make<Host>();
  host->offer<plugin::Clock>(clock.get());
  host->offer<plugin::Files>(files.get());
  plugin::Ref<plugin::Object> root;
  ASSERT_TRUE(plugin::internal::VerifierRoot<ScriptedVerifier>::create(host.get(), {}, root.out()).ok());
  auto* verifier = static_cast<plugin::TokenVerifier*>(root->query(plugin::TokenVerifier::kId));
  const std::map<std::string, std::string> cases = {
      {"good", "alice until 1010"}, {"expiring", "alice until 1003"}, {"uncached", "alice until 1002"},
      {"expired", "invalid"},       {"no role", "invalid"},           {"foreign", "not_found"},
      {"throw", "internal"}};
  for (const auto& [token, result] : cases) {
    const auto recorder = plugin::make<Recorder>();
    verifier->verify_token({token.data(), token.size()}, recorder.get());
    EXPECT_EQ(recorder->text, result) << token;
  }
}

}  // namespace
}  // namespace quorate::check
