// quorate-plugin-check finds each fault of the plugins in planted/, and passes them without one.
#include "plugins/conformance/checker.h"

namespace quorate::check {
namespace {

struct Planted {
  std::string fault, check, finding;
  bool is_undefined = false;  // a sanitizer would report it first, which fails the run
};

void expect_found(const std::vector<std::string>& command, const std::vector<Planted>& cases) {
  std::string checks;
  for (const auto& [fault, check, finding, is_undefined] : cases) {
    if (is_undefined && *plugin::this_sanitizer() != 0) continue;
    SCOPED_TRACE(fault);
    std::vector<std::string> arguments = command;
    arguments.insert(arguments.end(), {"fault=" + fault, "--only=" + check, "--timeout=120"});
    expect_broken(arguments, check, finding);
    checks.append(checks.empty() ? "--only=" : ",").append(check);
  }
  std::vector<std::string> sound = command;
  sound.push_back(checks);
  // The planted plugin reads no file for a request, so no error can be injected.
  expect_pass(sound, checks.find("backend-errors") == checks.npos ? Names{} : Names{"backend-errors"});
}

TEST(PlantedFaults, InAnEngine) {
  expect_found({"storage", broken("storage-planted")},
               {{"commit-error-as-io", "fault-sequences", "returned io"},
                {"compact-drops-batches", "fault-sequences", "the last calls:"},
                {"durable-mark-read-late", "fault-sequences", "a write was lost"},
                {"failed-open-keeps-lock", "fault-sequences", "a lock is still open"},
                {"key-size-in-16-bits", "huge-entries", "is damaged"},
                {"load-has-one-last-key", "bulk-load", "out of order"},
                {"reclaim-removes-first", "fault-sequences", "the last calls:"},
                {"refused-batch-is-saved", "misuse", "has reached the disk"},
                {"size-in-kibibytes", "space", "approximate_size() is"},
                {"compact-ignores-error", "disk-full", "compact() on a disk"},
                {"view-keeps-lock", "lock", "returned busy"}});
  expect_found({"storage", broken("storage-sound")},
               {{"read-only-truncates", "fault-sequences", "opened with read_only changed log"},
                {"leaks-descriptors", "leaks", "file descriptors leak"}});
}

TEST(PlantedFaults, InATransport) {
  expect_found({"transport", broken("transport-planted")},
               {{"cancel-calls-back", "cancel", "from inside the writer's cancel()"},
                {"close-log-assumed", "keepalive", "crashed", true},
                {"deadline-in-own-clock", "deadlines", "at the server the deadline is in"},
                {"drain-aborts", "drain", "got no on_end()"},
                {"lost-call-keeps-reader", "connection-loss", "keeps its reference to a reader"},
                {"send-limit-per-piece", "limits", "the message was delivered"},
                {"status-text-dangles", "metadata", "BROKEN", true},
                {"timeout-rounds-to-none", "deadlines", "without a deadline"},
                {"writable-cleared-late", "back-pressure", "no further on_writable()"},
                {"sending-is-life", "keepalive", "sign of life"},
                {"ids-wrap", "many-calls", "from number 65000"},
                {"zero-timeout-expires", "limits", "limits of 0"}});
  // The window of this race is so short that it needs many rounds on two free cores.
  if (!test::env_or("QUORATE_SOAK", "").empty())
    expect_found({"transport", broken("transport-planted"), "--long"},
                 {{"instances-share-scratch", "io-threads", "BROKEN", true}});
}

TEST(PlantedFaults, InAnAuthPlugin) {
  const test::TempDir dir;
  test::write_text(dir / "frozen", "/team/frozen");
  expect_found({"auth", broken("auth-planted"), "--user=ann", "--password=ann's long password",
                "frozen-file=" + dir / "frozen", "--certificate-uri=spiffe://planted.test/ann",
                "--certificate-name=ann", "--allowed-key=/team/k", "--denied-key=/team/frozen"},
               {{"accepts-empty-signature", "valid-token", "with nothing in the part"},
                {"error-quotes-token", "valid-token", "contains the password or token"},
                {"expiry-in-milliseconds", "issuer", "counts seconds"},
                {"foreign-token-is-invalid", "unknown-tokens", "must return not_found"},
                {"group-views-dangle", "issuer", "BROKEN", true},
                {"identity-stops-at-nul", "valid-identity", "was taken for"},
                {"limit-before-base64", "issuer", "issued a token of over"},
                {"only-128-keys-checked", "decisions", "whose key number"},
                {"open-range-is-empty", "decisions", "allowed a deletion"},
                {"password-id-after-accept", "issuer", "after the answer"},
                {"refusal-keeps-completion", "backend-errors", "keeps its reference to a Completion"},
                {"caches-by-key", "decisions", "depends on earlier requests"},
                {"waits-for-a-server", "authorizer", "must not block"},
                {"reload-drops-policy", "reload", "after a failed reload()"},
                {"counter-resets", "counters", "has fallen"},
                {"stop-hangs", "stop", "takes longer"},
                {"version-is-the-time", "policy-version", "all the time"},
                {"recheck-after-accept", "issuer", "would end no stream"},
                {"domain-is-a-prefix", "certificates", "must refuse"},
                {"shares-its-verdict", "concurrency", "right and wrong tokens"}});
}

TEST(PlantedFaults, InAnEngineWithItsOwnIo) {
  const std::string file = broken("storage-direct");
  expect_broken({"storage", file, "fault=lazy-views"}, "reads", "a view gets its state when taken");
  expect_pass({"storage", file, "fault=scans-read", "--only=reads,read-errors"}, {});
  expect_broken({"storage", file, "fault=scans-hide-errors", "--only=read-errors"}, "read-errors",
                "scan() returned no error, but entries are missing");
  const Ended grows = run_checker({"storage", file, "--only=steady-space", "--timeout=120"});
  EXPECT_EQ(grows.code, 0);
  EXPECT_EQ(with_verdict(grows, "warning"), Names{"steady-space"}) << grows.out;
}

TEST(PlantedFaults, InAVerifierWhoseServiceIsDown) {
  const std::string file = QUORATE_BINARY_DIR "/tests/plugins/libauth-sound.so";
  const std::string token = "--token=token-of-ann", password = "--password=ann's long password";
  for (const std::string& credential : {token, password}) {
    const auto outage = [&](const std::string& fault) {
      return std::vector<std::string>{"auth", file, "fault=" + fault, "--user=ann", credential, "--outage"};
    };
    expect_pass(outage("down"), {});
    expect_broken(outage("down-blames-the-client"), "outage", "is at fault");
    expect_broken(outage("down-quotes-the-request"), "outage", "contains the password or token");
    expect_broken(outage("down-lets-in"), "outage", "it must refuse it");
    EXPECT_NE(run_checker(outage("none")).err.find("it has no outage"), std::string::npos);
    const Ended unaware = run_checker({"auth", file, "fault=down", "--user=ann", credential});
    EXPECT_EQ(unaware.code, 2) << unaware.out;
    EXPECT_NE(unaware.err.find("check the outage with --outage"), std::string::npos) << unaware.err;
  }
  expect_broken({"auth", file, "fault=down-without-timeout", token, "--outage"}, "outage", "a timeout of");
  expect_pass({"auth", file, token, "--only=valid-token,outage"}, {"outage"});
}

TEST(PlantedFaults, AFailureShowsHowToRepeatIt) {
  expect_broken(
      {"transport", broken("transport-planted"), "fault=cancel-calls-back", "--only=sequences", "--seed=7"},
      "sequences",
      "cancel()\n\ntransport-planted breaks the contract \"sequences\". Repeat this check with "
      "--only sequences --seed 7.");
}

}  // namespace
}  // namespace quorate::check
