#include "tools/ctl/archive/s3_client.h"

#include <openssl/evp.h>
#include <random>
#include <thread>

#include "base/strings.h"
#include "libs/io/base/sha256.h"
#include "tools/ctl/archive/object.h"
#include "tools/ctl/text.h"

namespace quorate::ctl::archive {
namespace {

using namespace std::chrono_literals;
using Clock = std::chrono::steady_clock;

std::string sha256_hex(std::string_view bytes) {
  const std::unique_ptr<Sha256> hash = host::new_sha256();
  hash->add(bytes);
  return hex_bytes(hash->finish());
}

// A bucket with Object Lock requires it. Empty if OpenSSL is configured without MD5.
std::string md5_base64(std::string_view bytes) {
  unsigned char digest[EVP_MAX_MD_SIZE], text[2 * EVP_MAX_MD_SIZE];
  size_t size = 0;
  if (EVP_Q_digest(nullptr, "MD5", "-fips", bytes.data(), bytes.size(), digest, &size) != 1) return {};
  return {text, text + EVP_EncodeBlock(text, digest, static_cast<int>(size))};
}

bool is_transient(const S3Reply& reply) {
  for (const char* code :
       {"InternalError", "SlowDown", "ServiceUnavailable", "RequestTimeout", "IncompleteBody", "BadDigest"})
    if (reply.code == code) return true;
  return (reply.status >= 500 && reply.status != 501 && reply.status != 507) || reply.status == 408 ||
         reply.status == 409 || reply.status == 429;
}

}  // namespace

// A request with all of its attempts.
struct S3Client::Transfer {
  const S3Client& client;
  const S3Request& request;
  std::unique_ptr<tools::Curl> curl{};
  uint64_t delivered = 0;

  // Of one attempt.
  S3Reply reply{};
  bool is_cut_off = false;
  uint64_t received = 0;
  curl_off_t moved = 0;
  Clock::time_point moved_at{};
  std::exception_ptr thrown{};

  std::string header(const char* name) const {
    curl_header* found = nullptr;
    return QUORATE_CURL(easy_header)(curl->handle(), name, 0, CURLH_HEADER, -1, &found) == CURLHE_OK
               ? found->value
               : "";
  }
  bool has_enough() const { return request.limit != 0 && delivered >= request.limit; }

  bool take(std::string_view bytes) {
    constexpr size_t kMaxReplyBytes = 8 << 20;
    if (request.sink == nullptr || curl->status() / 100 != 2)
      return reply.body.append(bytes).size() <= kMaxReplyBytes;
    if (has_enough()) return false;
    // A server that ignores Range starts over.
    const uint64_t offset = std::exchange(received, received + bytes.size());
    if (curl->status() != 206) bytes.remove_prefix(std::min<uint64_t>(delivered - offset, bytes.size()));
    delivered += bytes.size();
    (*request.sink)(bytes);
    return true;
  }

  static size_t on_data(char* data, size_t, size_t size, void* self) {
    Transfer& transfer = *static_cast<Transfer*>(self);
    try {
      return transfer.take({data, size}) ? size : 0;
    } catch (...) {
      transfer.thrown = std::current_exception();
      return 0;
    }
  }

  // libcurl's own limit is at least a byte a second, and Amazon sends less while it joins an upload's parts.
  // Other servers send nothing then.
  static int on_progress(void* self, curl_off_t, curl_off_t down, curl_off_t, curl_off_t up) {
    Transfer& transfer = *static_cast<Transfer*>(self);
    if (std::exchange(transfer.moved, down + up) != down + up) transfer.moved_at = Clock::now();
    const bool joins_parts = transfer.request.result != nullptr && !transfer.request.body.empty();
    const auto limit =
        transfer.client.is_stopping_ ? 3000ms : transfer.client.options_.timeout * (joins_parts ? 10 : 1);
    return Clock::now() - transfer.moved_at > limit ? 1 : 0;
  }
};

bool S3Client::has_bucket_in_host() const {
  // Amazon's certificate covers only one label before its own name.
  return options_.addressing == "virtual" || (options_.addressing == "auto" && options_.endpoint.empty() &&
                                              options_.bucket.find('.') == std::string::npos);
}

// Signature Version 4. libcurl can do this, but its versions differ in how they treat escapes: 8.14 signs a
// "+" in a query wrongly, and prefixes, upload IDs and continuation tokens can all have one.
void S3Client::sign(Transfer& transfer, const Credentials& credentials) const {
  const S3Request& request = transfer.request;
  const std::string endpoint =
      options_.endpoint.empty() ? "https://" + amazon_host("s3", options_.region) : options_.endpoint;
  const size_t host_at = endpoint.find("://") + 3,
               path_at = std::min(endpoint.find('/', host_at), endpoint.size());
  std::string host =
      (has_bucket_in_host() ? options_.bucket + "." : "") + endpoint.substr(host_at, path_at - host_at);
  if (host.ends_with(endpoint.starts_with("https") ? ":443" : ":80")) host.erase(host.rfind(':'));
  const std::string path = endpoint.substr(path_at) + (has_bucket_in_host() ? "" : "/" + options_.bucket) +
                           "/" +
                           (request.name.empty() ? "" : uri_escape(options_.prefix + request.name, "/"));
  std::vector<std::string> parameters, names, lines;
  parameters.reserve(request.query.size());
  for (const auto& [name, value] : request.query) parameters.push_back(name + "=" + uri_escape(value));
  const std::string query = join(parameters, "&"), body_hash = sha256_hex(request.body);
  transfer.curl->set(CURLOPT_URL,
                     endpoint.substr(0, host_at) + host + path + (query.empty() ? "" : "?" + query));

  const time_t seconds = time(nullptr) + clock_offset_;
  tm fields{};
  char date[20];
  strftime(date, sizeof date, "%Y%m%dT%H%M%SZ", gmtime_r(&seconds, &fields));
  const bool has_body = request.method[0] == 'P';
  const std::map<std::string, std::string> headers = {
      {"content-md5", request.body.empty() ? "" : md5_base64(request.body)},
      {"content-type", has_body ? "application/octet-stream" : ""},
      {"host", host},
      {"x-amz-content-sha256", body_hash},
      {"x-amz-date", date},
      {"x-amz-security-token", credentials.token}};
  for (const auto& [name, value] : headers) {
    if (value.empty()) continue;
    names.push_back(name);
    lines.push_back(join({name, value}, ":"));
    transfer.curl->add_header(join({name, value}, ": "));
  }
  const std::vector<std::string> scope = {std::string(date, 8), options_.region, "s3", "aws4_request"};
  Key key = "AWS4" + credentials.secret;
  for (const std::string& part : scope) key = hmac(key, part);
  const std::string canonical =
      join({request.method, path, query, join(lines, "\n"), "", join(names, ";"), body_hash}, "\n");
  const std::string signature =
      hmac(key, join({"AWS4-HMAC-SHA256", date, join(scope, "/"), sha256_hex(canonical)}, "\n"));
  transfer.curl->add_header("Authorization: AWS4-HMAC-SHA256 Credential=" + credentials.id + "/" +
                            join(scope, "/") + ", SignedHeaders=" + join(names, ";") +
                            ", Signature=" + hex_bytes(signature));
}

std::string S3Client::advice(const Transfer& transfer, const Credentials& credentials) const {
  const S3Reply& reply = transfer.reply;
  const std::string region =
      parse_xml(reply.body).get("Error.Region", transfer.header("x-amz-bucket-region"));
  if (!region.empty() && region != options_.region) return "; set --s3-region to " + go_quote(region);
  if (reply.code == "InvalidObjectState") return "; bring the object back from its archive storage class";
  if (reply.code == "ExpiredToken") return "; renew the credentials of " + credentials.origin;
  if (reply.code == "InvalidAccessKeyId" || reply.code == "SignatureDoesNotMatch")
    return "; check the key and the secret of " + credentials.origin;
  if (transfer.request.method[0] == 'D' && reply.status / 100 == 4)
    return "; allow deletes, or set --retain=0";
  if (is_transient(reply) || reply.status == 507) return "";
  // The server has begun this upload, so the region and the endpoint are right.
  if (transfer.request.query.contains("uploadId") && reply.status != 403) return "";
  const std::string cure = reply.code == "NoSuchBucket" ? "; create the bucket first"
                           : reply.status == 403        ? "; check the permissions of " + credentials.origin
                                                        : "; check --s3-region and --s3-endpoint";
  // Servers that want the other style of address refuse in many ways.
  if (options_.endpoint.empty() || transfer.request.method[0] == 'P') return cure;
  return cure + ", or try --s3-addressing=" + (has_bucket_in_host() ? "path" : "virtual");
}

void S3Client::perform(Transfer& transfer) {
  const S3Request& request = transfer.request;
  S3Reply& reply = transfer.reply = {};
  tools::Curl& curl = *transfer.curl;
  Credentials credentials;
  try {
    credentials = credentials_.get();
  } catch (const CredentialsUnavailable& error) {
    reply = {.status = 503, .error = error.what()};
    return;
  }
  if ((credentials.id + credentials.token).find_first_of("\r\n") != std::string::npos)
    throw Failure(kError, "the credentials of " + credentials.origin + " have a line break");
  curl.reset();
  sign(transfer, credentials);
  if (request.only_if_new) curl.add_header("If-None-Match: *");
  if (transfer.delivered != 0 || request.limit != 0)
    curl.add_header("Range: bytes=" + std::to_string(transfer.delivered) + "-" +
                    (request.limit == 0 ? "" : std::to_string(request.limit - 1)));
  curl.set(CURLOPT_CUSTOMREQUEST, request.method);
  if (request.method[0] == 'P') {
    curl.set(CURLOPT_POSTFIELDSIZE_LARGE, static_cast<curl_off_t>(request.body.size()));
    curl.set(CURLOPT_POSTFIELDS, request.body.empty() ? "" : request.body.data());
  }
  curl.set_tls_files(options_.ca_file);
  const long connect_seconds = connect_seconds_;
  curl.set(CURLOPT_CONNECTTIMEOUT, connect_seconds);
  curl.set(CURLOPT_WRITEFUNCTION, &Transfer::on_data);
  curl.set(CURLOPT_WRITEDATA, &transfer);
  curl.set(CURLOPT_NOPROGRESS, 0L);
  curl.set(CURLOPT_XFERINFOFUNCTION, &Transfer::on_progress);
  curl.set(CURLOPT_XFERINFODATA, &transfer);
  transfer.received = 0;
  transfer.moved_at = Clock::now();
  const CURLcode code = curl.perform();
  if (transfer.thrown) std::rethrow_exception(transfer.thrown);
  if (code == CURLE_OPERATION_TIMEDOUT) connect_seconds_ = std::min(2 * connect_seconds, kMaxConnectSeconds);

  reply.status = curl.status();
  reply.etag = transfer.header("ETag");
  if (reply.status != 0) has_responded_ = true;
  long connections = 0;
  curl_off_t connect_us = 0;
  QUORATE_CURL(easy_getinfo)(curl.handle(), CURLINFO_NUM_CONNECTS, &connections);
  QUORATE_CURL(easy_getinfo)(curl.handle(), CURLINFO_PRETRANSFER_TIME_T, &connect_us);
  if (reply.status != 0 && connections != 0)
    connect_seconds_ = std::clamp<long>(2 * connect_us / 1'000'000, kMinConnectSeconds, kMaxConnectSeconds);
  const Xml error = reply.body.find("<Error") == std::string::npos ? Xml() : parse_xml(reply.body);
  reply.code = error.get("Error.Code", "");
  transfer.is_cut_off = code != CURLE_OK && !transfer.has_enough();
  if (transfer.is_cut_off) {
    reply.error = code == CURLE_ABORTED_BY_CALLBACK ? "the server has fallen silent" : curl.error_text(code);
    if (code == CURLE_PEER_FAILED_VERIFICATION) reply.error += "; name the server's CA with --s3-cacert";
  } else if (reply.status / 100 != 2 || !reply.code.empty()) {
    reply.error = "HTTP " + std::to_string(reply.status) + " " +
                  go_quote((reply.code + ": " + error.get("Error.Message", "")).substr(0, 300)) +
                  advice(transfer, credentials);
  } else if (request.result != nullptr && reply.body.find(request.result) == std::string::npos) {
    transfer.is_cut_off = request.method[0] == 'P';
    reply.error = "the endpoint does not answer as S3 does; check --s3-endpoint and --s3-addressing";
  }
}

bool S3Client::can_correct(const Transfer& transfer) {
  const std::string& code = transfer.reply.code;
  if (code == "ExpiredToken" || code == "TokenRefreshRequired") return credentials_.expire();
  const time_t server_time =
      code == "RequestTimeTooSkewed" ? QUORATE_CURL(getdate)(transfer.header("Date").c_str(), nullptr) : -1;
  if (server_time > 0) clock_offset_ = server_time - time(nullptr);
  return server_time > 0;
}

S3Reply S3Client::send(const S3Request& request) {
  Transfer transfer{*this, request};
  if (const std::lock_guard lock(mutex_); idle_.empty()) {
    transfer.curl = std::make_unique<tools::Curl>();
  } else {
    transfer.curl = std::move(idle_.back());
    idle_.pop_back();
  }
  S3Reply& reply = transfer.reply;
  Clock::time_point deadline;
  bool was_corrected = false;
  for (int failures = 0;;) {
    const uint64_t delivered = transfer.delivered;
    perform(transfer);
    if (reply.error.empty() || !request.may_repeat || is_stopping_) break;
    if (can_correct(transfer) && !std::exchange(was_corrected, true)) continue;
    if (!transfer.is_cut_off && !is_transient(reply)) break;
    if (transfer.delivered != delivered) failures = 0;
    if (failures++ == 0) deadline = Clock::now() + options_.timeout;
    // A server that has never responded is more likely a wrong address.
    if (Clock::now() >= deadline || (failures == 3 && !has_responded_)) break;
    const auto half = 50ms * (1 << std::min(failures - 1, 5));
    const std::chrono::seconds asked(
        std::min<uint64_t>(to_uint(transfer.header("Retry-After")).value_or(0), 60));
    const Clock::time_point until =
        std::min(deadline, Clock::now() + asked + half + half * (std::random_device()() % 100) / 100);
    while (Clock::now() < until && !is_stopping_) std::this_thread::sleep_for(10ms);
  }
  if (!reply.error.empty())
    reply.error = request.method + (" " + location()) + request.name + " failed: " + reply.error;
  transfer.curl->reset();  // it points to `transfer`
  const std::lock_guard lock(mutex_);
  idle_.push_back(std::move(transfer.curl));
  return std::move(reply);
}

S3Reply S3Client::call(const S3Request& request) {
  S3Reply reply = send(request);
  if (!reply.error.empty()) throw Failure(kError, reply.error);
  return reply;
}

}  // namespace quorate::ctl::archive
