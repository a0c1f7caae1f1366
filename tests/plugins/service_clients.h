// The smallest configurations with which the real programs call a provider, a directory and an S3 server.
#pragma once

#include "plugins/oidc_issuer.h"
#include "support/member_process.h"
#include "support/plugins/member.h"
#include "support/plugins/slapd.h"

namespace quorate::test {

inline constexpr char kOidcKeysLoaded[] = "loaded an OIDC provider's keys";

inline std::string oidc_section(const std::string& url, const std::string& ca_file) {
  return "[[auth]]\nplugin = 'auth-oidc'\n[auth.options.p]\naudience = 'a'\nroles.team = 'sub=*'\n"
         "issuer = '" +
         url + "'\nkeys-url = '" + url + "/keys'\n" +
         (ca_file.empty() ? "" : "ca-file = '" + ca_file + "'\n");
}

inline std::string ldap_section(const std::string& url, const std::string& ca_file) {
  return "[[auth]]\nplugin = 'auth-ldap'\n[auth.options]\nuser-dn = 'uid={user},ou=people,dc=test'\n"
         "cache-seconds = 0\nurl = '" +
         url + "'\nroles.team = '" + kTeam + "'\n" + (ca_file.empty() ? "" : "ca-file = '" + ca_file + "'\n");
}

// The errors of `backup list`. With an Issuer as the server, "HTTP 404" shows that a request has arrived.
inline std::string s3_errors(const std::string& url, const std::string& ca_file,
                             std::vector<std::string> env = {}) {
  env.insert(env.begin(), {find_program("env"), "AWS_ACCESS_KEY_ID=a", "AWS_SECRET_ACCESS_KEY=b",
                           "AWS_CA_BUNDLE=", "no_proxy=*"});
  env.insert(env.end(), {ctl_program(), "backup", "list", "--from=s3://bucket", "--s3-endpoint=" + url});
  if (!ca_file.empty()) env.push_back("--s3-cacert=" + ca_file);
  return run({env, {}, {}}, kMemberWait).err;
}

}  // namespace quorate::test
