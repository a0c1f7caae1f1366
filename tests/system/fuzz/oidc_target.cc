// The parsers of auth-oidc. The lines of an input are a token's header, claims and signature, a key set, and
// then options as KEY=VALUE.
#include <gtest/gtest.h>

#include "plugins/auth-oidc/claims.h"
#include "quorate/plugin/auth.h"
#include "quorate/plugin/base64.h"
#include "support/process.h"
#include "system/fuzz/target.h"

namespace quorate::fuzz::tokens {
namespace {

constexpr uint64_t kNow = 1000;

std::string encoded(std::string_view bytes) {
  std::string text;
  plugin::append_base64(bytes, &text, plugin::Base64::kUrl);
  return text;
}

// Whether the token would name a user if its signature were right.
bool names_user(std::string_view input) {
  std::vector<std::string> lines = test::split_lines(input);
  lines.resize(std::max<size_t>(lines.size(), 4));
  std::vector<plugin::Option> given;
  for (size_t i = 4; i < lines.size(); ++i) {
    const std::string& line = lines[i];
    if (const size_t at = line.find('='); at != line.npos)
      given.push_back({{line.data(), at}, {line.data() + at + 1, line.size() - at - 1}});
  }
  oidc::Options options;
  if (!oidc::parse_options({given.data(), given.size()}, nullptr, &options).ok() ||
      !oidc::check_complete(options).ok())
    options.clear();
  oidc::KeySet keys;
  const bool has_keys = oidc::KeySet::parse(lines[3], &keys).ok() && !keys.ids().empty();
  auto token = oidc::Token::parse(lines[0]);
  if (!token)
    token = oidc::Token::parse(encoded(lines[0]) + "." + encoded(lines[1]) + "." + encoded(lines[2]));
  if (!token) return false;
  const bool is_supported = oidc::is_supported(oidc::text_at(token->header.get(), "alg"));
  EXPECT_FALSE(is_supported && keys.verify(*token).ok()) << "nothing signed this token";
  oidc::User user;
  if (options.empty() || !oidc::read_user(*token, options.begin()->second, kNow, &user).ok()) return false;
  EXPECT_TRUE(is_supported);
  EXPECT_TRUE(user.name.starts_with(options.begin()->first + ":"));
  EXPECT_LE(user.name.size(), plugin::kMaxNameBytes);
  EXPECT_GT(user.expires_unix_s, kNow);
  EXPECT_FALSE(user.roles.empty());
  return has_keys;
}

std::vector<std::string> seeds() {
  const std::string claims =
      R"({"aud":["q",1],"exp":2e3,"nbf":9,"sub":"ann","email":"a@b","email_verified":true,"a.b":{"c":["x"]}})";
  const std::string rsa = R"({"keys":[{"kty":"RSA","kid":"k","use":"sig","e":"AQAB","n":")" +
                          encoded(std::string(256, '\xc1')) +
                          R"("},{"kty":"RSA","n":"AQABA===","e":"A=AB"}]})";  // that one made cjose abort
  // The generator of P-256.
  const std::string ec =
      R"({"keys":[{"kty":"EC","crv":"P-256","x":"axfR8uEsQkf4vOblY6RA8ncDfYEt6zOg9KE5RdiYwpY",)"
      R"("y":"T-NC4v4af5uO5-tKfA-eFivOM1drMV7Oy7ZAaDe_UfU"}]})";
  const auto input = [&](const std::string& header, size_t bytes, const std::string& keys,
                         const char* option) {
    std::string text = header + "\n" + claims + "\n" + std::string(bytes, 's') + "\n" + keys +
                       "\np.issuer=https://a.test\np.audience=q\np.roles.app=a.b.c=x*\n" + option;
    EXPECT_TRUE(names_user(text)) << text;
    return text;
  };
  return {input(R"({"alg":"RS256","kid":"k"})", 256, rsa, "p.username-claim=email"),
          input(R"({"alg":"PS384"})", 256, rsa, "p.algorithms=PS384"),
          input(R"({"alg":"ES256"})", 64, ec, "p.refresh-interval=5m"),
          input(encoded(R"({"alg":"ES256"})") + "." + encoded(claims) + ".AA", 0, ec,
                "p.keys-url=https://a.test/k")};
}

const Target kTarget{"oidc", seeds, [](std::string_view input) { names_user(input); }, 5'000};
const Registered kRegistered(&kTarget);

}  // namespace
}  // namespace quorate::fuzz::tokens
