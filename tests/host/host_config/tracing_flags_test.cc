// The flags for distributed tracing. Nothing here connects to an address.
#include <gtest/gtest.h>

#include "libs/settings/config.h"

namespace quorate::host::tracing_flags {
namespace {

FlagError read_enabled(std::vector<std::string> arguments, Config* config) {
  arguments.emplace_back("--enable-distributed-tracing");
  Action action = Action::kRun;
  return read_config(arguments, {}, config, &action);
}

TEST(TracingFlags, AreWithoutEffectUnlessTracingIsEnabled) {
  Config config;
  Action action = Action::kRun;
  ASSERT_TRUE(read_config({"--distributed-tracing-sampling-rate=-1"}, {}, &config, &action).ok());
  EXPECT_EQ(config.node.tracing.url, "");
}

TEST(TracingFlags, HaveEtcdsDefaultsAndTheMembersName) {
  Config config;
  ASSERT_TRUE(read_enabled({"--name=m1"}, &config).ok());
  const TracingOptions& tracing = config.node.tracing;
  EXPECT_EQ(std::tuple(tracing.url, tracing.service_name, tracing.instance_id, tracing.sampling_rate),
            std::tuple("http://localhost:4317", "etcd", "m1", 0u));
}

TEST(TracingFlags, TakeTheirFormerNames) {
  Config config;
  ASSERT_TRUE(read_enabled({"--experimental-distributed-tracing-service-name=store",
                            "--experimental-distributed-tracing-instance-id=a",
                            "--experimental-distributed-tracing-sampling-rate=1000000"},
                           &config)
                  .ok());
  const TracingOptions& tracing = config.node.tracing;
  EXPECT_EQ(std::tuple(tracing.service_name, tracing.instance_id, tracing.sampling_rate),
            std::tuple("store", "a", 1'000'000u));
}

TEST(TracingFlags, AnAddressThatCannotBeUsedTurnsTracingOffWithANotice) {
  const std::pair<std::string, std::string> kUrls[] = {{"otel:4317", "http://otel:4317"},
                                                       {"[::1]:4317", "http://[::1]:4317"},
                                                       {":4317", "http://localhost:4317"},
                                                       {"http://otel:4317", "http://otel:4317"},
                                                       {"dns:///otel:4317", "http://otel:4317"},
                                                       {"unix:///run/otel", "unix:///run/otel"},
                                                       {"https://otel:4317", ""},
                                                       {"otel", ""},
                                                       {"otel:4318/v1/traces", ""}};
  for (const auto& [address, url] : kUrls) {
    Config config;
    ASSERT_TRUE(read_enabled({"--distributed-tracing-address=" + address}, &config).ok()) << address;
    EXPECT_EQ(config.node.tracing.url, url);
    const auto says_so = [](const Notice& notice) {
      return notice.message.starts_with("traces are not exported");
    };
    EXPECT_EQ(std::ranges::any_of(config.notices, says_so), url.empty()) << address;
  }
}

TEST(TracingFlags, AWrongValueIsRefusedByName) {
  for (const std::string flag :
       {"--distributed-tracing-sampling-rate=-1", "--distributed-tracing-sampling-rate=1000001",
        "--distributed-tracing-service-name=\xff"}) {
    Config config;
    const FlagError error = read_enabled({flag}, &config);
    EXPECT_TRUE(error.message.starts_with(flag.substr(0, flag.find('=')))) << error.message;
  }
}

}  // namespace
}  // namespace quorate::host::tracing_flags
