#include "tools/ctl/archive/s3_credentials.h"

#include <unistd.h>
#include <nlohmann/json.hpp>

#include "libs/settings/config_file.h"
#include "tools/common/curl.h"
#include "tools/ctl/archive/s3_text.h"
#include "tools/ctl/archive/times.h"
#include "tools/ctl/text.h"

namespace quorate::ctl::archive {
namespace {

std::string text_of_file(const std::string& path, const std::string& what) {
  std::string text;
  if (const plugin::Status status = host::read_text_file(path, &text); !status.ok())
    throw Failure(kError, "cannot read " + what + " " + status.text());
  return std::string(trimmed(std::string_view(text).substr(text.starts_with("\xef\xbb\xbf") ? 3 : 0)));
}

// Without its quotes, or without a comment after it.
std::string_view ini_value(std::string_view text) {
  text = trimmed(text);
  if (text.starts_with('"') || text.starts_with('\''))
    if (const size_t end = text.find(text[0], 1); end != text.npos) return text.substr(1, end - 1);
  for (const char* comment : {" #", "\t#", " ;", "\t;"}) text = text.substr(0, text.find(comment));
  return trimmed(text);
}

Credentials read_profile(const std::string& path) {
  std::string profile = first_variable({"AWS_PROFILE", "AWS_DEFAULT_PROFILE"}), unsupported;
  if (profile.empty()) profile = "default";
  Credentials found{.origin = "[" + profile + "] from " + go_quote(path)};
  bool is_ours = true;
  for (const std::string& text : split(text_of_file(path, "the credentials file"), '\n')) {
    std::string_view line = trimmed(text);
    if (line.starts_with('[')) {
      const std::string_view section = trimmed(line.substr(1, line.find(']') - 1));
      is_ours = section == profile || section == "profile " + profile;
    }
    if (!is_ours) continue;
    if (line.starts_with("export ")) line.remove_prefix(7);
    const std::string_view name = trimmed(line.substr(0, line.find_first_of("=:"))),
                           value = ini_value(line.substr(line.find_first_of("=:") + 1));
    if (upper_case(name) == "AWS_ACCESS_KEY_ID") found.id = value;
    if (upper_case(name) == "AWS_SECRET_ACCESS_KEY") found.secret = value;
    if (upper_case(name) == "AWS_SESSION_TOKEN") found.token = value;
    if (name == "role_arn" || name == "credential_process" || name.starts_with("sso_")) unsupported = name;
  }
  if (!found.id.empty() && !found.secret.empty()) return found;
  throw Failure(
      kError, "cannot read aws_access_key_id and aws_secret_access_key of " + found.origin +
                  (unsupported.empty() ? ""
                                       : "; " + unsupported +
                                             " is not supported, so use `aws configure export-credentials`"));
}

// The body of a success. After a slow request, the next one gets more time.
std::string fetch_credentials(tools::Curl& curl, bool* was_slow, const std::string& url, const char* cure) {
  std::string body;
  curl.set(CURLOPT_URL, url);
  curl.set(CURLOPT_TIMEOUT, *was_slow ? 30L : 10L);
  curl.collect_body(&body, 1 << 20);
  const auto began = std::chrono::steady_clock::now();
  const CURLcode code = curl.perform();
  *was_slow = std::chrono::steady_clock::now() - began > std::chrono::seconds(5);
  const long status = curl.status();
  if (code == CURLE_OK && status == 200) return body;
  const std::string what = "cannot get credentials from " + url + ": ";
  if (code != CURLE_OK) throw CredentialsUnavailable(what + curl.error_text(code));
  const Xml xml = parse_xml(body);
  const std::string error = xml.get("ErrorResponse.Error.Code", "");
  const std::string text =
      what + "HTTP " + std::to_string(status) + " " +
      go_quote(
          (error.empty() ? body : error + ": " + xml.get("ErrorResponse.Error.Message", "")).substr(0, 300));
  if (status >= 500 || status == 429 || error == "Throttling" || error == "IDPCommunicationError")
    throw CredentialsUnavailable(text);
  // Amazon also returns this while it cannot fetch the issuer's keys.
  if (error == "InvalidIdentityToken") throw CredentialsUnavailable(text + cure);
  throw Failure(kError, text + cure);
}

}  // namespace

CredentialSource::CredentialSource(const S3Options& options) : options_(options) {
  const auto is_set = [](const char* name) { return !first_variable({name}).empty(); };
  const auto has_pair = [&](const char* one, const char* other) {
    if (is_set(one) && !is_set(other)) throw Failure(kError, std::string(one) + " is set without " + other);
    return is_set(one);
  };
  const std::string in_home = first_variable({"HOME"}) + "/.aws/credentials";
  if (!path_.empty()) {
    read_profile(path_);
  } else if (has_pair("AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY")) {
    kind_ = Kind::kVariables;
    current_ = {first_variable({"AWS_ACCESS_KEY_ID"}), first_variable({"AWS_SECRET_ACCESS_KEY"}),
                first_variable({"AWS_SESSION_TOKEN"}), "AWS_ACCESS_KEY_ID"};
  } else if (has_pair("AWS_WEB_IDENTITY_TOKEN_FILE", "AWS_ROLE_ARN")) {
    kind_ = Kind::kWebIdentity;
  } else if (is_set("AWS_SHARED_CREDENTIALS_FILE")) {
    read_profile(path_ = first_variable({"AWS_SHARED_CREDENTIALS_FILE"}));
  } else if (is_set("AWS_CONTAINER_CREDENTIALS_FULL_URI")) {
    kind_ = Kind::kContainer;
  } else if (access(in_home.c_str(), F_OK) == 0) {
    read_profile(path_ = in_home);
  } else {
    throw Failure(kError,
                  "no credentials for S3; set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or "
                  "AWS_WEB_IDENTITY_TOKEN_FILE and AWS_ROLE_ARN, or --s3-credentials-file. Instance metadata "
                  "is not used");
  }
}

Credentials CredentialSource::get() {
  if (kind_ == Kind::kFile) return read_profile(path_);
  const std::lock_guard lock(mutex_);
  const auto now = std::chrono::steady_clock::now();
  if (kind_ == Kind::kVariables || now < renew_at_) return current_;
  const Credentials before = current_;
  try {
    const std::string expiry = kind_ == Kind::kWebIdentity ? assume_role() : ask_container_agent();
    if (current_.id.empty() || current_.secret.empty() || expiry.empty())
      throw Failure(kError, "the response for " + current_.origin + " holds no credentials");
    // Bounded, because this machine's clock may be wrong.
    const std::chrono::nanoseconds lifetime(
        std::clamp(parse_time(expiry, 0) - now_ns(), 60 * kSecond, 3600 * kSecond));
    renew_at_ = now + lifetime / 2;
    expires_at_ = now + lifetime;
  } catch (const Failure&) {
    current_ = before;
    if (now >= expires_at_) throw;
    renew_at_ = now + std::chrono::seconds(30);
  }
  return current_;
}

bool CredentialSource::expire() {
  const std::lock_guard lock(mutex_);
  renew_at_ = expires_at_ = {};
  return kind_ != Kind::kVariables;
}

std::string CredentialSource::assume_role() {
  const std::string role = first_variable({"AWS_ROLE_ARN"}),
                    session = first_variable({"AWS_ROLE_SESSION_NAME"}),
                    url = first_variable({"AWS_ENDPOINT_URL_STS", "AWS_ENDPOINT_URL"});
  const std::string form =
      "Action=AssumeRoleWithWebIdentity&Version=2011-06-15&RoleArn=" + uri_escape(role) +
      "&RoleSessionName=" + uri_escape(session.empty() ? "quorate-backup" : session) + "&WebIdentityToken=" +
      uri_escape(text_of_file(first_variable({"AWS_WEB_IDENTITY_TOKEN_FILE"}), "the web identity token"));
  tools::Curl curl;
  curl.set(CURLOPT_POSTFIELDS, form);
  curl.set_tls_files(options_.ca_file);
  const Xml xml = parse_xml(fetch_credentials(
      curl, &was_slow_, url.empty() ? "https://" + amazon_host("sts", options_.region) : url,
      "; check AWS_ROLE_ARN, the role's trust policy and AWS_ENDPOINT_URL_STS"));
  const std::string at = "AssumeRoleWithWebIdentityResponse.AssumeRoleWithWebIdentityResult.Credentials.";
  current_ = {xml.get(at + "AccessKeyId", ""), xml.get(at + "SecretAccessKey", ""),
              xml.get(at + "SessionToken", ""), "the role " + go_quote(role)};
  return xml.get(at + "Expiration", "");
}

std::string CredentialSource::ask_container_agent() {
  const std::string path = first_variable({"AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE"});
  const std::string token = path.empty() ? first_variable({"AWS_CONTAINER_AUTHORIZATION_TOKEN"})
                                         : text_of_file(path, "the pod's token");
  if (token.find_first_of("\r\n") != token.npos) throw Failure(kError, "the pod's token has a line break");
  tools::Curl curl;
  curl.set(CURLOPT_NOPROXY, "*");  // the agent is on this node
  if (!token.empty()) curl.add_header("Authorization: " + token);
  const nlohmann::json json = nlohmann::json::parse(
      fetch_credentials(curl, &was_slow_, first_variable({"AWS_CONTAINER_CREDENTIALS_FULL_URI"}),
                        "; check the pod's identity association"),
      nullptr, false);
  const auto text = [&](const char* name) {
    return json.contains(name) && json[name].is_string() ? json[name].get<std::string>() : "";
  };
  current_ = {text("AccessKeyId"), text("SecretAccessKey"), text("Token"), "the pod's identity"};
  return text("Expiration");
}

}  // namespace quorate::ctl::archive
