// The /v3 JSON gateway over HTTP/1.1. Messages are translated in one pass, by a table of the fields in use.
#include <strings.h>

#include <array>
#include <charconv>
#include <deque>
#include <utility>
#include <vector>

#include "client/connection.h"
#include "client/proto.h"
#include "quorate/plugin/base64.h"
#include "quorate/plugin/json_string.h"

namespace quorate::bench {
namespace {

enum Type { kNumber, kBool, kBytes, kText, kMessage, kMessages };
struct Field;
using Schema = std::vector<Field>;
struct Field {
  int number;
  std::string_view name;
  Type type = kNumber;
  const Schema* schema = nullptr;
};

const Schema kEmpty;
const Schema kRange = {{1, "key", kBytes},         {2, "range_end", kBytes}, {3, "limit"},
                       {7, "serializable", kBool}, {8, "keys_only", kBool},  {9, "count_only", kBool}};
const Schema kPut = {{1, "key", kBytes}, {2, "value", kBytes}, {3, "lease"}};
const Schema kCompare = {{2, "target"}, {3, "key", kBytes}, {6, "mod_revision"}};
const Schema kRequestOp = {{1, "request_range", kMessage, &kRange},
                           {2, "request_put", kMessage, &kPut},
                           {3, "request_delete_range", kMessage, &kRange}};
const Schema kTxn = {{1, "compare", kMessages, &kCompare}, {2, "success", kMessages, &kRequestOp}};
const Schema kRevision = {{1, "revision"}};
const Schema kWatchCreate = {
    {1, "key", kBytes}, {2, "range_end", kBytes}, {3, "start_revision"}, {6, "prev_kv", kBool}};
const Schema kWatch = {{1, "create_request", kMessage, &kWatchCreate}};
const Schema kGrant = {{1, "TTL"}};
const Schema kLease = {{1, "ID"}};
const Schema kLogin = {{1, "name", kText}, {2, "password", kText}};

const Schema kHeaderFields = {{2, "member_id"}, {3, "revision"}};
const Field kHeader = {1, "header", kMessage, &kHeaderFields};
const Schema kHeaderOnly = {kHeader};
const Schema kKeyValue = {{1, "key", kBytes}, {3, "mod_revision"}, {5, "value", kBytes}};
const Schema kRangeResponse = {kHeader, {2, "kvs", kMessages, &kKeyValue}, {3, "more", kBool}, {4, "count"}};
const Schema kResponseOp = {{1, "response_range", kMessage, &kRangeResponse}};
const Schema kTxnResponse = {kHeader, {2, "succeeded", kBool}, {3, "responses", kMessages, &kResponseOp}};
const Schema kEvent = {{2, "kv", kMessage, &kKeyValue}};
const Schema kWatchResponse = {kHeader,
                               {2, "watch_id"},
                               {3, "created", kBool},
                               {4, "canceled", kBool},
                               {5, "compact_revision"},
                               {6, "cancel_reason", kText},
                               {11, "events", kMessages, &kEvent}};
const Schema kLeaseResponse = {kHeader, {2, "ID"}, {3, "TTL"}};
const Schema kStatusResponse = {kHeader, {2, "version", kText}, {4, "leader"}};
const Schema kHashResponse = {kHeader, {2, "hash"}, {3, "compact_revision"}};
const Schema kMember = {{1, "ID"}, {4, "clientURLs", kText}};
const Schema kIdentity = {{1, "cluster_id"}, {2, "member_id"}};
const Schema kMembersResponse = {{1, "header", kMessage, &kIdentity}, {2, "members", kMessages, &kMember}};
const Schema kLoginResponse = {kHeader, {2, "token", kText}};
const Schema kWatchLine = {{1, "result", kMessage, &kWatchResponse}};
const Schema kKeepAliveLine = {{1, "result", kMessage, &kLeaseResponse}};

struct Route {
  std::string_view path;
  const Schema *request, *response;
};
// In the order of Method. The gateway has no RangeStream, and large-store uses gRPC alone.
const std::array<Route, kMethodCount> kRoutes = {{
    {"kv/range", &kRange, &kRangeResponse},
    {"", &kEmpty, &kEmpty},
    {"kv/put", &kPut, &kHeaderOnly},
    {"kv/txn", &kTxn, &kTxnResponse},
    {"kv/compaction", &kRevision, &kHeaderOnly},
    {"watch", &kWatch, &kWatchLine},
    {"lease/grant", &kGrant, &kLeaseResponse},
    {"lease/revoke", &kLease, &kHeaderOnly},
    {"lease/keepalive", &kLease, &kKeepAliveLine},
    {"maintenance/status", &kEmpty, &kStatusResponse},
    {"maintenance/hashkv", &kRevision, &kHashResponse},
    {"", &kEmpty, &kEmpty},
    {"", &kEmpty, &kEmpty},
    {"cluster/member/list", &kEmpty, &kMembersResponse},
    {"", &kEmpty, &kEmpty},
    {"", &kEmpty, &kEmpty},
    {"auth/authenticate", &kLogin, &kLoginResponse},
}};

void append_json(std::string& out, std::string_view message, const Schema& schema);

void append_json_value(std::string& out, const Field& field, const FieldReader& reader) {
  if (field.type == kNumber) {
    out += std::to_string(static_cast<int64_t>(reader.number));
  } else if (field.type == kBool) {
    out += reader.number != 0 ? "true" : "false";
  } else if (field.type == kBytes) {
    out += '"';
    plugin::append_base64(reader.bytes, &out);
    out += '"';
  } else if (field.type == kText) {
    plugin::append_json_string(reader.bytes, &out, /*short_escapes=*/"");
  } else {
    append_json(out, reader.bytes, *field.schema);
  }
}

// The elements of a repeated field must be adjacent.
void append_json(std::string& out, std::string_view message, const Schema& schema) {
  out += '{';
  const Field* previous = nullptr;
  for (FieldReader reader(message); reader.next();) {
    const Field* field = nullptr;
    for (const Field& candidate : schema)
      if (candidate.number == reader.field) field = &candidate;
    if (field == nullptr) throw Failure("a request has a field without a JSON name");
    if (previous != nullptr) out += previous != field && previous->type == kMessages ? "]," : ",";
    if (previous != field)
      out.append("\"").append(field->name).append(field->type == kMessages ? "\":[" : "\":");
    append_json_value(out, *field, reader);
    previous = field;
  }
  out += previous != nullptr && previous->type == kMessages ? "]}" : "}";
}

// Translates a JSON object to protobuf, skipping unknown fields. The texts in use need no unescaping.
class JsonReader {
 public:
  JsonReader(std::string_view json, std::string& out) : rest_(json), out_(out) {}

  void object(const Schema& schema, int depth = 0) {
    expect('{');
    if (accept('}')) return;
    do {
      const std::string_view name = string();
      expect(':');
      const Field* field = nullptr;
      for (const Field& candidate : schema)
        if (candidate.name == name) field = &candidate;
      value(field, depth + 1);
    } while (accept(','));
    expect('}');
  }

 private:
  [[noreturn]] static void malformed() { throw Failure("malformed JSON in a response"); }

  char peek() {
    while (!rest_.empty() && static_cast<uint8_t>(rest_[0]) <= ' ') rest_.remove_prefix(1);
    if (rest_.empty()) malformed();
    return rest_[0];
  }
  bool accept(char c) {
    if (peek() != c) return false;
    rest_.remove_prefix(1);
    return true;
  }
  void expect(char c) {
    if (!accept(c)) malformed();
  }

  std::string_view string() {
    expect('"');
    for (size_t end = 0;; ++end) {
      end = rest_.find('"', end);
      if (end == std::string_view::npos) malformed();
      size_t backslashes = 0;
      while (backslashes < end && rest_[end - 1 - backslashes] == '\\') ++backslashes;
      if (backslashes % 2 == 1) continue;
      const std::string_view text = rest_.substr(0, end);
      rest_.remove_prefix(end + 1);
      return text;
    }
  }

  void value(const Field* field, int depth) {
    if (depth > 32) malformed();
    if (accept('[')) {
      if (accept(']')) return;
      do value(field, depth + 1);
      while (accept(','));
      return expect(']');
    }
    if (peek() == '{') {
      if (field == nullptr || field->schema == nullptr) return object(kEmpty, depth);
      const size_t start = begin_length(field->number);
      object(*field->schema, depth);
      return end_length(start);
    }
    std::string_view text;
    if (peek() == '"') {
      text = string();
    } else {
      text = rest_.substr(0, rest_.find_first_of(",]} \n"));
      rest_.remove_prefix(text.size());
    }
    if (field != nullptr) scalar(*field, text);
  }

  void scalar(const Field& field, std::string_view text) {
    if (field.type == kText) return append_bytes(out_, field.number, text);
    if (field.type == kBool) return append_number(out_, field.number, text == "true");
    if (field.type == kNumber) {
      const bool negative = text.starts_with('-');
      uint64_t number = 0;
      std::from_chars(text.begin() + negative, text.end(), number);
      return append_number(out_, field.number, negative ? -number : number);
    }
    if (field.type != kBytes) return;
    const size_t start = begin_length(field.number);
    out_.resize(start + plugin::max_decoded_size(text));
    const std::optional<size_t> size = plugin::decode_base64(text, out_.data() + start);
    if (!size) malformed();
    out_.resize(start + *size);
    end_length(start);
  }

  // The length is written afterwards, as a varint padded to five bytes.
  size_t begin_length(int number) {
    append_varint(out_, number << 3 | 2);
    return out_.append(5, '\0').size();
  }
  void end_length(size_t start) {
    const size_t size = out_.size() - start;
    for (int i = 0; i < 5; ++i) out_[start - 5 + i] = static_cast<char>((size >> 7 * i & 127) | (i < 4) << 7);
  }

  std::string_view rest_;
  std::string& out_;
};

class JsonConnection final : public Connection {
 public:
  JsonConnection(const Endpoint& endpoint, const TlsContext& tls, const std::string& token,
                 uint64_t timeout_ns)
      : Connection(endpoint, tls, "http/1.1", timeout_ns) {
    headers_ = format(" HTTP/1.1\r\nHost: %s\r\nUser-Agent: quorate-bench\r\n", endpoint.authority.c_str());
    if (!token.empty()) headers_ += format("Authorization: %s\r\n", printable(token).c_str());
    headers_ += "Content-Type: application/json\r\nContent-Length: ";
  }

  void start(Call& call, std::span<const std::string> requests) override {
    const Route& route = kRoutes[static_cast<size_t>(call.method)];
    if (route.path.empty()) throw Failure("the JSON gateway has no RangeStream; omit --stream");
    json_.clear();
    for (const std::string& request : requests) append_json(json_, request, *route.request);
    std::string& out = call_ == nullptr ? out_ : waiting_.emplace_back(&call, "").second;
    out.append("POST /v3/").append(route.path).append(headers_);
    out.append(std::to_string(json_.size())).append("\r\n\r\n").append(json_);
    if (call_ == nullptr) call_ = &call;
  }

 private:
  enum State { kStatusLine, kHeaderLine, kBody, kChunkSize, kChunk, kChunkEnd, kTrailerLine };

  size_t consume(std::string_view bytes) override {
    std::string_view rest = bytes;
    while (!rest.empty()) {
      if (state_ == kBody || state_ == kChunk) {
        const size_t size = std::min(remaining_, rest.size());
        on_body(rest.substr(0, size));
        rest.remove_prefix(size);
        continue;
      }
      const size_t end = rest.find("\r\n");
      if (end == std::string_view::npos) {
        if (rest.size() > 65536) socket_.fail("an HTTP header exceeds 64 KiB");
        break;
      }
      on_line(rest.substr(0, end));
      rest.remove_prefix(end + 2);
    }
    return bytes.size() - rest.size();
  }

  void on_line(std::string_view line) {
    switch (state_) {
      case kStatusLine:
        if (call_ == nullptr || !line.starts_with("HTTP/1.") || line.size() < 12)
          socket_.fail("not an HTTP/1.1 response");
        std::from_chars(line.begin() + 9, line.end(), status_);
        remaining_ = 0;
        chunked_ = false;
        state_ = kHeaderLine;
        return;
      case kHeaderLine:
        if (!line.empty()) return on_header(line);
        state_ = chunked_ ? kChunkSize : kBody;
        if (!chunked_ && remaining_ == 0) finish();
        return;
      case kChunkSize:
        if (std::from_chars(line.begin(), line.end(), remaining_, 16).ec != std::errc())
          socket_.fail("malformed HTTP chunk");
        state_ = remaining_ == 0 ? kTrailerLine : kChunk;
        return;
      case kChunkEnd:
        state_ = kChunkSize;
        return;
      default:
        if (line.empty()) finish();
    }
  }

  void on_header(std::string_view line) {
    const auto is = [&](std::string_view name) {
      return line.size() > name.size() && strncasecmp(line.data(), name.data(), name.size()) == 0;
    };
    if (is("transfer-encoding:")) chunked_ = true;
    if (is("content-length:"))
      std::from_chars(line.begin() + line.find_last_of(": ") + 1, line.end(), remaining_);
  }

  bool is_stream() const {
    return call_->method == Method::kWatch || call_->method == Method::kLeaseKeepAlive;
  }

  void on_body(std::string_view part) {
    size_t searched = body_.size();
    body_ += part;
    remaining_ -= part.size();
    if (status_ == 200 && is_stream()) {
      size_t begin = 0;
      for (size_t end; (end = body_.find('\n', searched)) != std::string::npos; begin = searched = end + 1)
        if (end > begin) deliver(std::string_view(body_).substr(begin, end - begin));
      body_.erase(0, begin);
    }
    if (remaining_ > 0) return;
    if (state_ == kBody) return finish();
    state_ = kChunkEnd;
  }

  void deliver(std::string_view json) {
    message_.clear();
    JsonReader(json, message_).object(*kRoutes[static_cast<size_t>(call_->method)].response);
    has_response_ = true;
    if (is_stream() && message_.empty())
      error_ = printable(json.substr(0, 200));
    else
      call_->on_message(is_stream() ? bytes_of(message_, 1) : message_, received_at_);
  }

  void finish() {
    if (status_ != 200)
      error_ = format("HTTP status %d: %s", status_, printable(body_.substr(0, 200)).c_str());
    else if (!body_.empty())
      deliver(body_);
    else if (!has_response_)
      error_ = "a response has no message";
    body_.clear();
    has_response_ = false;
    state_ = kStatusLine;
    Call* finished = std::exchange(call_, nullptr);
    if (!waiting_.empty()) {
      call_ = waiting_.front().first;
      out_ += waiting_.front().second;
      waiting_.pop_front();
    }
    finished->on_end(std::exchange(error_, ""), received_at_);
  }

  std::string headers_;
  Call* call_ = nullptr;
  std::deque<std::pair<Call*, std::string>> waiting_;
  State state_ = kStatusLine;
  int status_ = 0;
  bool chunked_ = false, has_response_ = false;
  size_t remaining_ = 0;  // of the body or chunk
  std::string body_, error_, json_, message_;
};

}  // namespace

std::unique_ptr<Connection> connect_json(const Endpoint& endpoint, const TlsContext& tls,
                                         const std::string& token, uint64_t timeout_ns) {
  return std::make_unique<JsonConnection>(endpoint, tls, token, timeout_ns);
}

}  // namespace quorate::bench
