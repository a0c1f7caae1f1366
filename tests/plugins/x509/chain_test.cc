// The verifier without a handshake. tests/plugins/tls compares it with etcd on many more arrangements.
#include "libs/x509/chain.h"

#include <gtest/gtest.h>

#include <ctime>

#include "support/tls/pki.h"

namespace quorate::test {
namespace {

class Chain : public testing::Test {
 protected:
  // The leaf first. Empty: accepted.
  std::string rejection(const std::vector<Credential>& chain) const {
    std::vector<X509*> presented;
    presented.reserve(chain.size());
    for (const Credential& credential : chain) presented.push_back(credential.certificate.get());
    const auto verdict = verifier_.verify(presented, x509::Usage::kClient, std::time(nullptr));
    return verdict ? verdict->text : "";
  }
  Credential intermediate(const std::string& extension) const {
    return root_.issue(
        {.common_name = "middle", .names = "", .usage = "", .is_ca = true, .extensions = {extension}});
  }

  const Credential root_ = Credential::authority("root");
  const x509::Verifier verifier_{{root_.certificate}, "the CA file"};
};

TEST_F(Chain, IsValidOnlyBetweenItsDates) {
  EXPECT_EQ(rejection({root_.issue()}), "");
  EXPECT_PRED_FORMAT2(testing::IsSubstring, "expired",
                      rejection({root_.issue({.from_days = -2, .until_days = -1})}));
  EXPECT_PRED_FORMAT2(testing::IsSubstring, "not valid before", rejection({root_.issue({.from_days = 1})}));
}

TEST_F(Chain, TheNameOfAnAuthorityProvesNothing) {
  const Credential impostor = Credential::authority("root");
  EXPECT_PRED_FORMAT2(testing::IsSubstring, "unknown authority", rejection({impostor.issue()}));
  EXPECT_PRED_FORMAT2(testing::IsSubstring, "self-signed", rejection({impostor}));
  EXPECT_EQ(rejection({root_}), "");
}

TEST_F(Chain, KeepsToThePathLength) {
  const Credential middle = intermediate("basicConstraints=critical,CA:TRUE,pathlen:0");
  const Credential lower = middle.issue({.common_name = "lower", .is_ca = true});
  EXPECT_EQ(rejection({middle.issue(), middle}), "");
  EXPECT_PRED_FORMAT2(testing::IsSubstring, "middle", rejection({lower.issue(), lower, middle}));
}

TEST_F(Chain, KeepsToNameConstraints) {
  const Credential middle = intermediate("nameConstraints=permitted;DNS:good.test");
  EXPECT_EQ(rejection({middle.issue({.names = "DNS:a.good.test"}), middle}), "");
  EXPECT_PRED_FORMAT2(testing::IsSubstring, "name constraints",
                      rejection({middle.issue({.names = "DNS:notgood.test"}), middle}));
}

TEST_F(Chain, AnIssuerForServersVouchesForNoClient) {
  const Credential middle = intermediate("extendedKeyUsage=serverAuth");
  EXPECT_PRED_FORMAT2(testing::IsSubstring, "needs clientAuth", rejection({middle.issue(), middle}));
}

}  // namespace
}  // namespace quorate::test
