// Probes, scrapers and real members: the Python scripts of this folder.
#include <gtest/gtest.h>

#include "support/process.h"

namespace quorate::test {
namespace {

void expect_success(const std::string& script, const std::string& test) {
  const Command command{{"/usr/bin/python3", "-B", QUORATE_SOURCE_DIR "/tests/core/http/" + script,
                         env_or("QUORATE_BIN", QUORATE_BINARY_DIR "/bin/quorate"), test}};
  const Ended ended = run(command, Millis(200'000));
  EXPECT_EQ(ended.code, 0) << ended.out << ended.err;
}

TEST(Routes, GiveEtcdsResponses) { expect_success("routes_test.py", "plain"); }
TEST(Routes, GiveEtcdsResponsesOverTls) { expect_success("routes_test.py", "tls"); }
TEST(Metrics, HaveEtcdsNamesLabelsAndBuckets) { expect_success("metrics_test.py", "Families"); }
TEST(Metrics, CountWhatClientsDo) { expect_success("metrics_test.py", "Counts"); }
TEST(Metrics, ServeEtcdctlCheckDatascale) { expect_success("metrics_test.py", "Datascale"); }
TEST(Kubeadm, ClusterIsProbedAndScraped) { expect_success("metrics_test.py", "Kubeadm"); }

TEST(Alerts, FireOnlyBeyondTheirThresholds) {
  const Ended ended = run({{find_program("promtool"), "test", "rules",
                            QUORATE_SOURCE_DIR "/tests/core/http/testdata/alerts.yml"}},
                          Millis(200'000));
  EXPECT_EQ(ended.code, 0) << ended.out << ended.err;
}

}  // namespace
}  // namespace quorate::test
