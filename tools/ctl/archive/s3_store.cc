#include "quorate/plugin/system_cas.h"
#include "tools/ctl/agent_log.h"
#include "tools/ctl/archive/s3_client.h"
#include "tools/ctl/text.h"

namespace quorate::ctl::archive {
namespace {

class S3Store final : public Store {
 public:
  explicit S3Store(S3Options options) : client_(std::move(options)) {}

  S3Client& client() { return client_; }
  std::string location() const override { return client_.location(); }
  void stop_retrying() override { client_.stop_retrying(); }

  std::vector<std::string> list(const std::string& after) override {
    const std::string& prefix = client_.options().prefix;
    S3Request request{.method = "GET",
                      .query = {{"list-type", "2"}, {"prefix", prefix + "timeline-"}},
                      .result = "ListBucketResult"};
    if (!after.empty()) request.query["start-after"] = prefix + after;
    for (std::vector<std::string> names;;) {
      const Xml xml = parse_xml(client_.call(request).body);
      const auto result = xml.get_child_optional(request.result);
      if (!result) throw Failure(kError, "the bucket's listing is malformed; check --s3-endpoint");
      for (const auto& [tag, entry] : *result) {
        const std::string key = entry.get("Key", "");
        if (tag == "Contents" && key.starts_with(prefix)) names.push_back(key.substr(prefix.size()));
      }
      if (result->get("IsTruncated", "") != "true") return names;
      const std::string token = result->get("NextContinuationToken", "");
      request.query.erase("start-after");
      if (std::exchange(request.query["continuation-token"], token) == token)
        throw Failure(kError, "the bucket's listing does not end");
    }
  }

  bool read(const std::string& name, const Sink& sink, uint64_t limit) override {
    const S3Reply reply = client_.send({.method = "GET", .name = name, .sink = &sink, .limit = limit});
    if (reply.code == "NoSuchKey") return false;
    if (reply.code == "InvalidObjectState" || reply.code == "AccessDenied" || reply.code.starts_with("KMS."))
      throw Unreadable(reply.error);
    if (!reply.error.empty() && reply.status != 416)
      throw Failure(kError, reply.error);  // 416: no bytes are left
    return true;
  }

  std::unique_ptr<Upload> create(const std::string& name, uint64_t expected_bytes) override;

  void remove(const std::string& name) override {
    const S3Reply reply = client_.send({"DELETE", name});
    if (!reply.error.empty() && reply.code != "NoSuchKey") throw Failure(kError, reply.error);
  }

  // Sends the request that makes an object visible. False if the name exists. Some servers refuse
  // If-None-Match and some ignore it, so it is relied on only after it has been seen to work.
  bool commit(S3Request request) {
    const bool is_put = request.query.empty();
    if ((conditions_ != Conditions::kHonoured || !is_put) && exists(request.name)) return false;
    request.only_if_new = conditions_ != Conditions::kMissing;
    S3Reply reply = client_.send(request);
    if (request.only_if_new && (reply.status == 501 || reply.code == "NotImplemented")) {
      if (is_put) note_missing_conditions();
      request.only_if_new = false;
      reply = client_.send(request);
    }
    // An attempt whose response was lost has used the upload up.
    if (reply.status == 412 || (reply.code == "NoSuchUpload" && exists(request.name))) return false;
    if (!reply.error.empty()) throw Failure(kError, reply.error);
    if (is_put && conditions_ == Conditions::kUnknown) {
      reply = client_.send(request);
      if (reply.status == 412) conditions_ = Conditions::kHonoured;
      if (reply.error.empty()) note_missing_conditions();
    }
    return true;
  }

 private:
  enum class Conditions { kUnknown, kHonoured, kMissing };

  bool exists(const std::string& name) {
    return read(
        name, [](std::string_view) {}, 1);
  }
  void note_missing_conditions() {
    conditions_ = Conditions::kMissing;
    AgentLog("backup").warn("the S3 server has no conditional writes; run only one agent for this place");
  }

  S3Client client_;
  std::atomic<Conditions> conditions_ = Conditions::kUnknown;
};

// One request for a small object, and a multipart upload for a large one. All parts but the last have one
// size, which Cloudflare R2 requires.
class S3Upload final : public Upload {
 public:
  S3Upload(S3Store& store, std::string name, uint64_t expected_bytes)
      : store_(store),
        name_(std::move(name)),
        part_bytes_(std::max(kMinPartBytes, expected_bytes / kPlannedParts)) {}
  ~S3Upload() override {
    try {
      if (!id_.empty())
        store_.client().send(
            {.method = "DELETE", .name = name_, .query = {{"uploadId", id_}}, .may_repeat = false});
    } catch (const std::exception&) {
      return;  // the bucket's lifecycle rule removes the parts
    }
  }

  void append(std::string_view bytes) override {
    while (buffer_.size() >= part_bytes_) send_part();
    buffer_ += bytes;
  }

  bool commit() override {
    if (count_ == 0) return store_.commit({"PUT", name_, {}, buffer_});
    while (!buffer_.empty()) send_part();
    const std::string parts = "<CompleteMultipartUpload>" + parts_ + "</CompleteMultipartUpload>";
    if (!store_.commit({.method = "POST",
                        .name = name_,
                        .query = {{"uploadId", id_}},
                        .body = parts,
                        .result = "CompleteMultipartUploadResult"}))
      return false;
    id_.clear();
    return true;
  }

 private:
  static constexpr uint64_t kMinPartBytes = 8 << 20;
  static constexpr uint64_t kPlannedParts = 9'900;  // of the 10,000 that an object may have

  void send_part() {
    S3Client& client = store_.client();
    if (count_ == 0) {
      const S3Request request{.method = "POST",
                              .name = name_,
                              .query = {{"uploads", ""}},
                              .result = "InitiateMultipartUploadResult"};
      id_ = parse_xml(client.call(request).body).get("InitiateMultipartUploadResult.UploadId", "");
    }
    const std::string number = std::to_string(++count_);
    const std::string_view part = std::string_view(buffer_).substr(0, part_bytes_);
    const std::string etag =
        client.call({"PUT", name_, {{"partNumber", number}, {"uploadId", id_}}, part}).etag;
    parts_ += "<Part><PartNumber>" + number + "</PartNumber><ETag>" + xml_escape(etag) + "</ETag></Part>";
    buffer_.erase(0, part.size());
  }

  S3Store& store_;
  const std::string name_;
  const uint64_t part_bytes_;
  std::string buffer_, id_, parts_;
  size_t count_ = 0;
};

std::unique_ptr<Upload> S3Store::create(const std::string& name, uint64_t expected_bytes) {
  return std::make_unique<S3Upload>(*this, name, expected_bytes);
}

}  // namespace

std::unique_ptr<Store> open_s3(S3Options options) {
  if (options.addressing != "auto" && options.addressing != "path" && options.addressing != "virtual")
    throw Failure(kBadArguments, "--s3-addressing must be auto, path or virtual");
  if (options.endpoint.empty())
    options.endpoint = first_variable({"AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL"});
  if (options.ca_file.empty()) options.ca_file = first_variable({"AWS_CA_BUNDLE"});
  if (options.region.empty()) options.region = first_variable({"AWS_REGION", "AWS_DEFAULT_REGION"});
  if (options.region.empty()) options.region = "us-east-1";
  if (options.bucket.empty() ||
      uri_escape(options.bucket + options.region) != options.bucket + options.region)
    throw Failure(kBadArguments, "the bucket or the region is malformed; write s3://BUCKET/PREFIX");
  if (!options.endpoint.empty() && !options.endpoint.starts_with("http://") &&
      !options.endpoint.starts_with("https://"))
    throw Failure(kBadArguments, "the S3 endpoint must begin with https:// or http://");
  if (options.ca_file.empty() && !options.endpoint.starts_with("http://")) {
    const std::string warning = plugin::readable_system_ca_file().warning;
    if (!warning.empty()) AgentLog("backup").warn(warning);
  }
  options.endpoint.erase(options.endpoint.find_last_not_of('/') + 1);
  std::string prefix;
  for (const std::string& part : split(options.prefix, '/'))
    if (!part.empty() && part != ".") prefix += part + "/";
  options.prefix = prefix;
  return std::make_unique<S3Store>(std::move(options));
}

}  // namespace quorate::ctl::archive
