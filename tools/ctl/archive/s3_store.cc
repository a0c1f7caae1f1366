// S3 through libcurl, which signs the requests. libcurl 7.88 does not normalise a query, so parameters are
// written in sorted order, escaped, and each with its "=".

#include <boost/property_tree/xml_parser.hpp>
#include <fstream>
#include <mutex>
#include <sstream>
#include <thread>

#include "host/base/sha256.h"
#include "tools/common/curl.h"
#include "tools/ctl/archive/store.h"
#include "tools/ctl/commands.h"
#include "tools/ctl/text.h"

namespace quorate::ctl::archive {
namespace {

using Xml = boost::property_tree::ptree;
using Easy = std::unique_ptr<tools::Curl>;

constexpr size_t kMaxReplyBytes = 8 << 20;
constexpr int kAttempts = 3;

std::string escape(std::string_view text, std::string_view keep = "") {
  std::string out;
  for (const char c : text) {
    const bool is_plain = isalnum(static_cast<unsigned char>(c)) != 0 ||
                          std::string_view("-._~").find(c) != text.npos || keep.find(c) != keep.npos;
    out += is_plain ? std::string(1, c) : "%" + upper(hex(static_cast<uint8_t>(c), 2));
  }
  return out;
}

std::string sha256_hex(std::string_view bytes) {
  const std::unique_ptr<Sha256> hash = host::new_sha256();
  hash->add(bytes);
  return tools::hex_bytes(hash->finish());
}

std::string variable(const char* name) {
  const char* value = getenv(name);
  return std::string(trim(value == nullptr ? "" : value));
}

struct Credentials {
  std::string id, secret, token;
};

Credentials read_credentials(const std::string& path) {
  if (path.empty()) {
    Credentials found{variable("AWS_ACCESS_KEY_ID"), variable("AWS_SECRET_ACCESS_KEY"),
                      variable("AWS_SESSION_TOKEN")};
    if (!found.id.empty() && !found.secret.empty()) return found;
    throw Failure(kError,
                  "no credentials for S3; set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or "
                  "--s3-credentials-file");
  }
  const std::string profile = "[" + (getenv("AWS_PROFILE") ? variable("AWS_PROFILE") : "default") + "]";
  Credentials found;
  std::ifstream file(path);
  bool is_ours = true;
  for (std::string text; std::getline(file, text);) {
    const std::string_view line =
        trim(std::string_view(text).substr(text.starts_with("\xef\xbb\xbf") ? 3 : 0));
    if (line.starts_with('[')) is_ours = line == profile;
    const std::string name = upper(trim(line.substr(0, line.find('='))));
    const std::string_view value = trim(line.substr(line.find('=') + 1));
    if (is_ours && name == "AWS_ACCESS_KEY_ID") found.id = value;
    if (is_ours && name == "AWS_SECRET_ACCESS_KEY") found.secret = value;
    if (is_ours && name == "AWS_SESSION_TOKEN") found.token = value;
  }
  if (!found.id.empty() && !found.secret.empty()) return found;
  throw Failure(kError, "cannot read aws_access_key_id and aws_secret_access_key of " + profile + " from " +
                            go_quote(path));
}

struct Request {
  const char* method;
  std::string name{}, query{};  // no name: the bucket
  std::string_view body{};
  std::string header{};
  const Sink* sink = nullptr;  // for the body of a success
};

struct Reply {
  long status = 0;
  std::string body, etag, error;

  // Empty if the body is no XML.
  Xml xml() const {
    Xml tree;
    std::istringstream stream(body);
    try {
      // The parser recurses, and S3's documents are shallow but for their lists.
      if (std::count(body.begin(), body.end(), '<') < 50'000) read_xml(stream, tree);
    } catch (const boost::property_tree::ptree_error&) {
      return {};
    }
    return tree;
  }
  std::string code() const {
    return body.find("<Error>") == body.npos ? "" : xml().get("Error.Code", "Error");
  }
  bool is_success() const { return error.empty() && status / 100 == 2 && code().empty(); }
};

struct Transfer {
  tools::Curl* easy;
  const Sink* sink;
  Reply reply{};
  bool has_delivered = false;
  std::exception_ptr thrown{};
};

size_t on_data(char* data, size_t, size_t size, void* context) {
  Transfer& transfer = *static_cast<Transfer*>(context);
  transfer.reply.status = transfer.easy->status();
  try {
    if (transfer.sink != nullptr && transfer.reply.status / 100 == 2) {
      transfer.has_delivered = true;
      (*transfer.sink)({data, size});
    } else if (transfer.reply.body.append(data, size).size() > kMaxReplyBytes) {
      return 0;
    }
    return size;
  } catch (...) {
    transfer.thrown = std::current_exception();
    return 0;
  }
}

class S3Store final : public Store {
 public:
  explicit S3Store(S3Options options) : options_(std::move(options)) {}

  std::string location() const override { return "s3://" + options_.bucket + "/" + options_.prefix; }

  std::vector<std::string> list() override {
    std::vector<std::string> names;
    for (std::string next;;) {
      const Request request{"GET", "", next + "list-type=2&prefix=" + escape(options_.prefix + "timeline-")};
      const Xml xml = require_success(request, send(request)).xml();
      const auto result = xml.get_child_optional("ListBucketResult");
      if (!result) throw Failure(kError, "the endpoint does not answer as S3 does; check --s3-endpoint");
      for (const auto& [tag, entry] : *result) {
        const std::string key = entry.get("Key", "");
        if (tag == "Contents" && key.starts_with(options_.prefix))
          names.push_back(key.substr(options_.prefix.size()));
      }
      if (result->get("IsTruncated", "") != "true") return names;
      const std::string following =
          "continuation-token=" + escape(result->get("NextContinuationToken", "")) + "&";
      if (std::exchange(next, following) == following)
        throw Failure(kError, "the bucket's listing does not end");
    }
  }

  bool read(const std::string& name, const Sink& sink, uint64_t limit) override {
    const Request request{
        "GET", name, "", {}, limit == 0 ? "" : "Range: bytes=0-" + std::to_string(limit - 1), &sink};
    const Reply reply = send(request);
    if (reply.code() == "NoSuchKey") return false;
    if (reply.status != 416) require_success(request, reply);  // 416: the object is empty
    return true;
  }

  std::unique_ptr<Upload> create(const std::string& name) override;

  void remove(const std::string& name) override {
    const Request request{"DELETE", name};
    if (const Reply reply = send(request); reply.code() != "NoSuchKey") require_success(request, reply);
  }

  // Repeats a request that the network or the server failed, unless the sink has seen bytes.
  Reply send(const Request& request, int attempts = kAttempts) {
    for (int attempt = 1;; ++attempt) {
      Easy easy = take_handle();
      Transfer transfer{easy.get(), request.sink};
      perform(request, &transfer);
      if (transfer.thrown) std::rethrow_exception(transfer.thrown);
      const Reply& reply = transfer.reply;
      if (reply.error.empty()) {
        const std::lock_guard lock(mutex_);
        idle_.push_back(std::move(easy));
      }
      const bool may_pass = !reply.error.empty() || reply.status / 100 == 5 || reply.status == 409;
      if (!may_pass || transfer.has_delivered || attempt == attempts) return reply;
      std::this_thread::sleep_for(std::chrono::milliseconds(200 * attempt));
    }
  }

  Reply require_success(const Request& request, Reply reply) const {
    if (reply.is_success()) return reply;
    std::string reason = reply.error;
    if (reason.empty()) {
      reason = "HTTP " + std::to_string(reply.status) + " " +
               go_quote((reply.code() + ": " + reply.xml().get("Error.Message", "")).substr(0, 300));
      if (reply.status == 403) reason += "; check the credentials, their permissions and the clock";
      if (reply.status == 301 || reply.status == 400) reason += "; check --s3-region and --s3-endpoint";
      if (reply.code() == "NoSuchBucket") reason += "; create the bucket first";
    }
    throw Failure(kError,
                  std::string(request.method) + " " + location() + request.name + " failed: " + reason);
  }

 private:
  Easy take_handle() {
    const std::lock_guard lock(mutex_);
    if (idle_.empty()) return std::make_unique<tools::Curl>();
    Easy easy = std::move(idle_.back());
    idle_.pop_back();
    easy->reset();
    return easy;
  }

  std::string url_of(const Request& request) const {
    const std::string amazon = "s3." + options_.region + ".amazonaws.com";
    // Amazon's certificate covers only one label before its own name.
    const bool is_in_host = options_.endpoint.empty() && options_.bucket.find('.') == std::string::npos;
    const std::string bucket =
        is_in_host
            ? "https://" + options_.bucket + "." + amazon
            : (options_.endpoint.empty() ? "https://" + amazon : options_.endpoint) + "/" + options_.bucket;
    return bucket + "/" + (request.name.empty() ? "" : escape(options_.prefix + request.name, "/")) +
           (request.query.empty() ? "" : "?" + request.query);
  }

  void perform(const Request& request, Transfer* transfer) const {
    const Credentials credentials = read_credentials(options_.credentials_file);
    tools::Curl& curl = *transfer->easy;
    for (const std::string& header :
         {"x-amz-content-sha256: " + sha256_hex(request.body), request.header,
          credentials.token.empty() ? "" : "x-amz-security-token: " + credentials.token,
          std::string("Content-Type: application/octet-stream")})
      if (!header.empty()) curl.add_header(header);
    curl.set(CURLOPT_URL, url_of(request).c_str());
    curl.set(CURLOPT_CUSTOMREQUEST, request.method);
    if (request.method[0] == 'P') {
      curl.set(CURLOPT_POSTFIELDSIZE_LARGE, static_cast<curl_off_t>(request.body.size()));
      curl.set(CURLOPT_POSTFIELDS, request.body.empty() ? "" : request.body.data());
    }
    curl.set(CURLOPT_AWS_SIGV4, ("aws:amz:" + options_.region + ":s3").c_str());
    curl.set(CURLOPT_USERNAME, credentials.id.c_str());
    curl.set(CURLOPT_PASSWORD, credentials.secret.c_str());
    if (!options_.ca_file.empty()) curl.set(CURLOPT_CAINFO, options_.ca_file.c_str());
    curl.set(CURLOPT_CONNECTTIMEOUT, 5L);
    curl.set(CURLOPT_LOW_SPEED_LIMIT, 1L);
    curl.set(CURLOPT_LOW_SPEED_TIME, 20L);
    curl.set(CURLOPT_WRITEFUNCTION, &on_data);
    curl.set(CURLOPT_WRITEDATA, transfer);
    Reply& reply = transfer->reply;
    if (const CURLcode code = curl.perform(); code != CURLE_OK) reply.error = curl.error_text(code);
    reply.status = curl.status();
    if (curl_header* etag = nullptr;
        curl_easy_header(curl.handle(), "ETag", 0, CURLH_HEADER, -1, &etag) == CURLHE_OK)
      reply.etag = etag->value;
  }

  const S3Options options_;
  std::mutex mutex_;
  std::vector<Easy> idle_;
};

// One request for a small object, and a multipart upload for a large one.
class S3Upload final : public Upload {
 public:
  S3Upload(S3Store& store, std::string name) : store_(store), name_(std::move(name)) {}
  ~S3Upload() override {
    try {
      if (!id_.empty()) store_.send({"DELETE", name_, id_}, 1);
    } catch (const std::exception&) {
      return;  // the bucket's lifecycle rule removes the parts
    }
  }

  void append(std::string_view bytes) override {
    // Parts grow, because an object has at most 10,000. This reaches 800 GiB.
    if (buffer_.size() >= (size_t{8} << 20) * (1 + count_ / 500)) send_part();
    buffer_ += bytes;
  }

  bool commit() override {
    Request request{"PUT", name_, "", buffer_, "If-None-Match: *"};
    if (count_ != 0) {
      send_part();
      parts_ = "<CompleteMultipartUpload>" + parts_ + "</CompleteMultipartUpload>";
      request = {"POST", name_, id_, parts_, request.header};
    }
    const Reply reply = store_.send(request);
    if (reply.status == 412) return false;
    store_.require_success(request, reply);
    id_.clear();
    return true;
  }

 private:
  Reply call(const Request& request) { return store_.require_success(request, store_.send(request)); }

  void send_part() {
    if (count_ == 0)
      id_ = "uploadId=" +
            escape(call({"POST", name_, "uploads="}).xml().get("InitiateMultipartUploadResult.UploadId", ""));
    const std::string number = std::to_string(++count_);
    const std::string etag = call({"PUT", name_, "partNumber=" + number + "&" + id_, buffer_}).etag;
    parts_ += "<Part><PartNumber>" + number + "</PartNumber><ETag>" +
              boost::property_tree::xml_parser::encode_char_entities(etag) + "</ETag></Part>";
    buffer_.clear();
  }

  S3Store& store_;
  const std::string name_;
  std::string buffer_, id_, parts_;
  size_t count_ = 0;
};

std::unique_ptr<Upload> S3Store::create(const std::string& name) {
  return std::make_unique<S3Upload>(*this, name);
}

}  // namespace

std::unique_ptr<Store> open_s3(S3Options options) {
  for (const char* name : {"AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL"})
    if (options.endpoint.empty()) options.endpoint = variable(name);
  for (const char* name : {"AWS_REGION", "AWS_DEFAULT_REGION"})
    if (options.region.empty()) options.region = variable(name);
  if (options.region.empty()) options.region = "us-east-1";
  if (options.bucket.empty() || escape(options.bucket + options.region) != options.bucket + options.region)
    throw Failure(kBadArguments, "the bucket or the region is malformed; write s3://BUCKET/PREFIX");
  if (!options.endpoint.empty() && !options.endpoint.starts_with("http://") &&
      !options.endpoint.starts_with("https://"))
    throw Failure(kBadArguments, "the S3 endpoint must begin with https:// or http://");
  options.endpoint.erase(options.endpoint.find_last_not_of('/') + 1);
  std::string prefix;
  for (const std::string& part : split(options.prefix, '/'))
    if (!part.empty()) prefix += part + "/";
  options.prefix = prefix;
  read_credentials(options.credentials_file);
  return std::make_unique<S3Store>(std::move(options));
}

}  // namespace quorate::ctl::archive
