#include "key_source.h"

#include <curl/curl.h>

#include <algorithm>
#include <filesystem>

#include "common/auth_input.h"
#include "quorate/plugin/system_cas.h"

namespace quorate::oidc {
namespace {

using plugin::Code;
using plugin::Status;

constexpr size_t kMaxBytes = 1u << 20;
// Tokens may wait for a request, so it is short at first. Keys that come too late for them serve the next.
constexpr std::chrono::seconds kRequestTimeout(4), kSlowRequestTimeout(30);

Status failed(const std::string& text) { return Status(Code::kRetryable, text); }

// `body` has room for kMaxBytes, so that nothing throws through libcurl.
size_t append_to_body(char* data, size_t /*one*/, size_t size, void* body) {
  auto* text = static_cast<std::string*>(body);
  if (size > kMaxBytes - text->size()) return 0;
  text->append(data, size);
  return size;
}

int should_abort(void* flag, curl_off_t /*unused*/, curl_off_t /*unused*/, curl_off_t /*unused*/,
                 curl_off_t /*unused*/) {
  return *static_cast<const std::atomic<bool>*>(flag) ? 1 : 0;
}

const char* advice_for(CURLcode result, long status) {
  if (result == CURLE_PEER_FAILED_VERIFICATION || result == CURLE_SSL_CONNECT_ERROR)
    return "; check the option ca-file and the URL's host";
  if (status == 401 || status == 403) return "; set bearer-token-file to a token that may read it";
  if (status >= 300 && status < 400) return "; redirects are not followed, so set keys-url";
  return "";
}

}  // namespace

Status KeySource::read_file(const char* option, const std::string& path, std::string* out) const {
  const Status status = common::read_file(*files_, std::filesystem::absolute(path), kMaxBytes >> 20, out);
  if (!status.ok()) return failed(std::string(option) + ": " + status.text());
  if (out->starts_with("\xef\xbb\xbf")) out->erase(0, 3);  // a byte order mark
  return {};
}

// Read anew for each request, because Kubernetes replaces a pod's token.
Status KeySource::read_bearer_token(std::string* out) const {
  if (provider_.bearer_token_file.empty()) return {};
  if (Status s = read_file("bearer-token-file", provider_.bearer_token_file, out); !s.ok()) return s;
  out->erase(out->find_last_not_of(" \t\r\n") + 1);
  if (!out->empty() && std::ranges::all_of(*out, [](char c) { return c > ' ' && c <= '~'; })) return {};
  return failed("bearer-token-file: " + provider_.bearer_token_file + " does not hold one token on one line");
}

Status KeySource::prepare() const {
  static const CURLcode initialised = curl_global_init(CURL_GLOBAL_DEFAULT);
  if (initialised != CURLE_OK) return failed(std::string("libcurl: ") + curl_easy_strerror(initialised));
  std::string text;
  if (Status s = read_bearer_token(&text); !s.ok()) return s;
  if (!provider_.ca_file.empty()) {
    if (Status s = read_file("ca-file", provider_.ca_file, &text); !s.ok()) return s;
    if (text.find("CERTIFICATE-----") == std::string::npos)
      return failed("ca-file: " + provider_.ca_file + " holds no certificate in PEM form");
  }
  KeySet keys;
  return provider_.keys_file.empty() ? Status() : fetch(&keys);
}

Status KeySource::get(const std::string& url, std::chrono::seconds timeout, std::string* body) const {
  std::string token;
  if (Status s = read_bearer_token(&token); !s.ok()) return s;
  char error[CURL_ERROR_SIZE] = "";
  const std::unique_ptr<CURL, Deleter<curl_easy_cleanup>> handle(curl_easy_init());
  if (!handle) return failed("libcurl cannot start a request");
  body->reserve(kMaxBytes);
  CURLcode result = CURLE_OK;
  const auto set = [&](CURLoption option, auto value) {
    if (result == CURLE_OK) result = curl_easy_setopt(handle.get(), option, value);
  };
  set(CURLOPT_URL, url.c_str());
  set(CURLOPT_PROTOCOLS_STR, "https");
  set(CURLOPT_SSLVERSION, static_cast<long>(CURL_SSLVERSION_TLSv1_2));
  set(CURLOPT_USERAGENT, "quorate-auth-oidc");
  set(CURLOPT_NOSIGNAL, 1L);
  set(CURLOPT_TIMEOUT, static_cast<long>(timeout.count()));
  set(CURLOPT_ERRORBUFFER, error);
  set(CURLOPT_WRITEFUNCTION, append_to_body);
  set(CURLOPT_WRITEDATA, body);
  set(CURLOPT_XFERINFOFUNCTION, should_abort);
  set(CURLOPT_XFERINFODATA, &is_cancelled_);
  set(CURLOPT_NOPROGRESS, 0L);
  if (!provider_.ca_file.empty()) {
    set(CURLOPT_CAINFO, provider_.ca_file.c_str());
    set(CURLOPT_CAPATH, plugin::kNoCaDirectory);  // otherwise the system's CAs are trusted as well
  } else {
    const std::string ca_file = plugin::readable_system_ca_file().path;
    set(CURLOPT_CAINFO, ca_file.empty() ? nullptr : ca_file.c_str());
    set(CURLOPT_CAPATH, plugin::system_ca_directory().c_str());
  }
  if (!token.empty()) {
    set(CURLOPT_HTTPAUTH, CURLAUTH_BEARER);
    set(CURLOPT_XOAUTH2_BEARER, token.c_str());
  }
  const auto began = std::chrono::steady_clock::now();
  if (result == CURLE_OK) result = curl_easy_perform(handle.get());
  if (std::chrono::steady_clock::now() - began > kRequestTimeout / 2) was_slow_ = true;
  long status = 0;
  if (result == CURLE_OK) result = curl_easy_getinfo(handle.get(), CURLINFO_RESPONSE_CODE, &status);
  if (result == CURLE_OK && status == 200) return {};
  const std::string cause = result == CURLE_OK            ? "HTTP status " + std::to_string(status)
                            : result == CURLE_WRITE_ERROR ? "the response is larger than 1 MiB"
                            : error[0] != 0               ? error
                                                          : curl_easy_strerror(result);
  return failed(url.substr(0, 200) + ": " + cause + advice_for(result, status));
}

Status KeySource::discover(std::chrono::seconds timeout, std::string* keys_url) const {
  const std::string& issuer = provider_.issuer;
  const std::string url =
      issuer.substr(0, issuer.size() - (issuer.ends_with('/') ? 1 : 0)) + "/.well-known/openid-configuration";
  std::string body;
  if (Status s = get(url, timeout, &body); !s.ok()) return s;
  const Json document = parse_object(body);
  if (!document) return failed(url + ": is not a JSON object; check the option issuer, or set keys-url");
  if (const std::string_view named = text_at(document.get(), "issuer"); named != issuer)
    return failed(url + ": names the issuer " + in_quotes(named) +
                  "; the option issuer must be exactly that");
  *keys_url = text_at(document.get(), "jwks_uri");
  return keys_url->starts_with("https://") ? Status() : failed(url + ": has no jwks_uri with https://");
}

Status KeySource::fetch(KeySet* out) const {
  const std::chrono::seconds timeout = was_slow_.exchange(false) ? kSlowRequestTimeout : kRequestTimeout;
  std::string place = provider_.keys_url, body;
  if (!provider_.keys_file.empty()) {
    place = "keys-file: " + provider_.keys_file;
    if (Status s = read_file("keys-file", provider_.keys_file, &body); !s.ok()) return s;
  } else {
    if (Status s = place.empty() ? discover(timeout, &place) : Status(); !s.ok()) return s;
    if (Status s = get(place, timeout, &body); !s.ok()) return s;
  }
  const Status parsed = KeySet::parse(body, out);
  return parsed.ok() ? parsed : failed(place + ": " + parsed.text());
}

}  // namespace quorate::oidc
