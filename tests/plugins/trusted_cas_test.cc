// Which CAs the plugins and tools trust.
#include <gtest/gtest.h>

#include "plugins/service_clients.h"

namespace quorate::test {
namespace {

// The server's CA is one of the system's.
class TrustedCas : public testing::Test {
 protected:
  void SetUp() override {
    server_.publish({SigningKey("one").jwk()});
    ASSERT_EQ(run({{find_program("openssl"), "rehash", server_.dir.path()}, {}, {}}).code, 0);
  }
  Issuer server_;
  std::vector<std::string> env_ = {"SSL_CERT_DIR=" + server_.dir.path(), "no_proxy=*"};
};

TEST_F(TrustedCas, S3TrustsOnlyTheNamedOnes) {
  const TempDir dir;
  const std::string other = Credential::authority("other").write(dir / "ca") + ".crt";
  EXPECT_PRED2(has, s3_errors(server_.url, other, env_), "name the server's CA");
  const std::string by_default = s3_errors(server_.url, "", env_);
  EXPECT_PRED2(has, by_default, "HTTP 404");
  EXPECT_FALSE(has(by_default, "SSL_CERT_FILE"));
}

TEST_F(TrustedCas, AMissingSslCertFileIsOnlyAWarning) {
  env_.push_back("SSL_CERT_FILE=" + server_.dir / "absent");
  constexpr char kWarning[] = "absent, which cannot be read";
  const std::string errors = s3_errors(server_.url, "", env_);
  EXPECT_PRED2(has, errors, kWarning);
  EXPECT_PRED2(has, errors, "HTTP 404");
  AuthMember oidc(oidc_section(server_.url, "")),
      ldap(ldap_section("ldaps://127.0.0.1:" + std::to_string(free_port()), ""));
  for (AuthMember* member : {&oidc, &ldap}) {
    member->command.env = env_;
    member->start();
    EXPECT_PRED2(has, member->log(), kWarning);
  }
  EXPECT_TRUE(wait_until(kMemberWait, [&] { return has(oidc.log(), kOidcKeysLoaded); })) << oidc.log();
}

}  // namespace
}  // namespace quorate::test
