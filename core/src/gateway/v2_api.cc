#include "gateway/v2_api.h"

#include <algorithm>
#include <list>
#include <memory>
#include <set>

#include "api/ids.h"
#include "api/messages.h"
#include "base/numbers.h"
#include "gateway/v2_calls.h"
#include "gateway/v2_form.h"
#include "telemetry/monitor.h"
#include "wire/codec.h"
#include "wire/json.h"

namespace quorate::gateway {
namespace {

using api::Error;
using api::GrpcCode;
using api::MethodId;
using plugin::Buffer;
using plugin::Ref;

constexpr std::string_view kKeys = "/v2/keys", kMembers = "/v2/members", kStats = "/v2/stats";
constexpr std::string_view kInsufficientCredentials = "Insufficient credentials";

// Sends bodies that exceed a connection's budget as their clients read. Together they hold a bounded amount
// of memory: the oldest are aborted to admit a new one, so clients that do not read cannot block the others.
class LargeBodies {
 public:
  static constexpr uint64_t kMinBytes = 1u << 20, kPieceBytes = 256u << 10, kMaxBytes = 256u << 20;

  // REQUIRES: the response has begun.
  void send(Exchange& exchange, Buffer body) {
    bytes_ += body.size();
    while (bytes_ > kMaxBytes && !bodies_.empty()) {
      bodies_.front()->exchange->abort();
      drop(bodies_.front());
    }
    const auto entry = std::make_shared<Body>(Body{Ref<Exchange>::share(&exchange), std::move(body)});
    bodies_.push_back(entry);
    exchange.set_on_cancel([this, entry] { drop(entry); });
    exchange.set_on_writable([this, entry] { resume(entry); });
    resume(entry);
  }

 private:
  struct Body {
    Ref<Exchange> exchange;
    Buffer bytes;
    uint64_t sent = 0;
  };

  void resume(const std::shared_ptr<Body>& body) {
    Exchange& exchange = *body->exchange;
    while (body->sent < body->bytes.size()) {
      if (exchange.is_congested()) return;
      const uint64_t size = std::min(kPieceBytes, body->bytes.size() - body->sent);
      exchange.write({body->bytes.chars() + body->sent, size});  // a copy, so that drop() frees the whole
      body->sent += size;
    }
    exchange.finish();
    drop(body);
  }
  void drop(const std::shared_ptr<Body>& body) {
    bytes_ -= std::exchange(body->bytes, {}).size();
    bodies_.remove(body);
  }

  std::list<std::shared_ptr<Body>> bodies_;
  uint64_t bytes_ = 0;
};

// Why the caller is refused; empty if the error is of another kind.
std::string denial_of(const api::RpcError& error) {
  if (error.grpc_code == GrpcCode::kPermissionDenied) {  // details may follow etcd's text
    const size_t details = std::min(api::info(Error::kPermissionDenied).text.size(), error.text.size());
    return std::string(kInsufficientCredentials).append(error.text, details);
  }
  for (const Error known :
       {Error::kUserEmpty, Error::kUserNotFound, Error::kInvalidAuthToken, Error::kAuthOldRevision})
    if (error == api::rpc_error(known)) return std::string(kInsufficientCredentials);
  return error.grpc_code == GrpcCode::kUnauthenticated ? error.text : "";
}

v2::Response key_error(const api::RpcError& error) {
  if (const std::string denial = denial_of(error); !denial.empty())
    return v2::make_error(v2::ErrorCode::kUnauthorized, denial);
  if (error == api::rpc_error(Error::kRequestTooLarge))
    return v2::make_error(v2::ErrorCode::kInvalidField, "the request is larger than --max-request-bytes");
  v2::Response response = v2::make_error(v2::ErrorCode::kInternal, error.text);
  // A caller's limit. For 500, a v2 client would take the member for broken, and go to the next.
  if (const api::ErrorInfo& limit = api::info(Error::kRequestTooManyRequests);
      error.grpc_code == limit.code && error.text == limit.text) {
    response = v2::make_error(v2::ErrorCode::kInternal, error.text, 0, "The caller is over its limit");
    response.status = static_cast<uint32_t>(api::http_status(limit.code));
  }
  return response;
}

void append_list(const wire::Repeated<std::string_view>& items, std::string* out) {
  *out += '[';
  for (const std::string_view item : items)
    v2::append_string(item, &out->append(out->back() == '[' ? "" : ","));
  *out += ']';
}

void append_member(const api::Member& member, std::string* out) {
  out->append("{\"id\":\"").append(api::to_hex(member.ID)).append("\",\"name\":");
  v2::append_string(member.name, out);
  append_list(member.peerURLs, &out->append(",\"peerURLs\":"));
  append_list(member.clientURLs, &out->append(",\"clientURLs\":"));
  *out += '}';
}

bool has_peer_scheme(std::string_view url) {
  std::string scheme(url.substr(0, url.find(':')));
  for (char& c : scheme) c |= ' ';  // lower case
  return scheme == "http" || scheme == "https" || scheme == "unix" || scheme == "unixs";
}

// False: a response has been sent. `methods`: as the Allow header lists them.
bool allows(Exchange& exchange, std::string_view methods) {
  const std::string list = std::string(",").append(methods).append(",");
  if (list.find("," + exchange.method() + ",") != std::string::npos) return true;
  exchange.respond_text(405, "Method Not Allowed", {{"allow", methods}});
  return false;
}

class V2Api {
 public:
  V2Api(Node* node, Executor* executor, NewSha256 new_sha256)
      : node_(node), calls_(node, executor, new_sha256) {}

  void serve(const Ref<Exchange>& exchange) {
    if (exchange->needs_token() &&
        (exchange->header("authorization").empty() || !node_->monitor().status().auth_enabled))
      return respond_message(*exchange, 403, kForeignOrigin);
    const std::string_view path = exchange->path();
    const auto is_below = [path](std::string_view prefix) {
      return path.starts_with(prefix) && (path.size() == prefix.size() || path[prefix.size()] == '/');
    };
    if (is_below(kKeys)) return keys(exchange, path.substr(kKeys.size()));
    if (is_below(kMembers)) return members(exchange, v2::clean_path(path.substr(kMembers.size())).substr(1));
    if (path == "/v2/machines") return machines(exchange);
    if (path == "/v2/stats/self" || path == "/v2/stats/leader" || path == "/v2/stats/store")
      return statistics(exchange, path.substr(kStats.size()));
    if (!is_below("/v2/auth")) return exchange->respond_text(404, "404 page not found");
    respond_message(
        *exchange, 501,
        "/v2/auth is not served; v2 requests use the users and roles of the v3 API (`etcdctl user`, "
        "`etcdctl role`)");
  }

 private:
  // ---- Keys

  void keys(const Ref<Exchange>& exchange, std::string_view path) {
    if (!allows(*exchange, "HEAD,GET,PUT,POST,DELETE")) return;
    v2::Request request;
    const V2Form form{exchange->method(), path, exchange->query(), exchange->header("content-type"),
                      exchange->body()};
    if (const auto error = parse_v2_form(form, &request)) return respond_keys(*exchange, *error, false);
    if (request.wait) return watch(exchange, request);
    call(exchange, request.action == v2::Action::kGet ? MethodId::kV2Read : MethodId::kV2Write,
         v2::to_buffer(v2::encode(request)),
         [this](Exchange& e, const api::RpcError& error, const Buffer& message) {
           respond_keys(e, error.ok() ? decode(message) : key_error(error), false);
         });
  }

  // The head goes out at once. A watch that fails later is aborted, so that its client does not take the end
  // for a response. If only its token has expired it ends empty, at which clients log in and watch again.
  void watch(const Ref<Exchange>& exchange, const v2::Request& request) {
    const auto has_begun = std::make_shared<bool>(false);
    calls_.start(exchange, MethodId::kV2Watch, v2::to_buffer(v2::encode(request)),
                 {[this, has_begun](Exchange& e, const Buffer& message) {
                    if (std::exchange(*has_begun, true)) return e.write_shared(message);
                    respond_keys(e, decode(message), true);
                  },
                  [this, has_begun](Exchange& e, const api::RpcError& error) {
                    if (!*has_begun) return respond_keys(e, key_error(error), false);
                    error.ok() || error.grpc_code == GrpcCode::kUnauthenticated ? e.finish() : e.abort();
                  }});
  }

  static v2::Response decode(const Buffer& message) {
    v2::Response response;
    if (v2::decode(message, &response)) return response;
    return v2::make_error(v2::ErrorCode::kInternal, "the leader's response is malformed");
  }

  void respond_keys(Exchange& exchange, const v2::Response& response, bool is_watch) {
    const std::string cluster = api::to_hex(node_->cluster_id()), index = std::to_string(response.index),
                      raft_index = std::to_string(response.raft_index),
                      term = std::to_string(response.raft_term);
    Fields fields = {{"x-etcd-cluster-id", cluster}, {"x-etcd-index", index}};
    if (response.ok()) fields.insert(fields.end(), {{"x-raft-index", raft_index}, {"x-raft-term", term}});
    if (is_watch && response.ok()) return exchange.begin(response.status, kJson, std::move(fields));
    if (response.body.size() < LargeBodies::kMinBytes)
      return exchange.respond(response.status, kJson, as_text(response.body.view()), std::move(fields));
    exchange.begin(response.status, kJson, std::move(fields));
    large_bodies_.send(exchange, response.body);
  }

  // ---- Members and statistics

  void members(const Ref<Exchange>& exchange, const std::string& name) {
    if (!allows(*exchange, "GET,POST,DELETE,PUT")) return;
    if (exchange->method() == "GET") return list_members(exchange, name);
    if (exchange->method() == "POST") return add_member(exchange);
    if (name.empty()) return respond(*exchange, 405, kPlainText, "Method Not Allowed\n");
    uint64_t id = 0;
    if (!parse_number(name, &id, 16)) return respond_message(*exchange, 404, "No such member: " + name);
    const auto done = [this, id](Exchange& e, const api::RpcError& error, const Buffer&) {
      if (error.ok()) return respond(e, 204, "", "");
      if (error != api::rpc_error(Error::kMemberNotFound)) return respond_error(e, error);
      if (e.method() == "DELETE" && std::ranges::count(node_->monitor().status().removed, id) != 0)
        return respond_message(e, 410, "Member permanently removed: " + api::to_hex(id));
      respond_message(e, 404, "No such member: " + api::to_hex(id));
    };
    if (exchange->method() == "DELETE")
      return call(exchange, MethodId::kClusterMemberRemove,
                  wire::encode_to_buffer(api::MemberRemoveRequest{id}), done);
    wire::Arena arena(kMaxDecodedBytes);
    api::MemberUpdateRequest request{.ID = id};
    if (read_peer_urls(*exchange, arena, &request.peerURLs))
      call(exchange, MethodId::kClusterMemberUpdate, wire::encode_to_buffer(request), done);
  }

  void add_member(const Ref<Exchange>& exchange) {
    wire::Arena arena(kMaxDecodedBytes);
    api::MemberAddRequest request;
    if (!read_peer_urls(*exchange, arena, &request.peerURLs)) return;
    ask<api::MemberAddResponse>(exchange, MethodId::kClusterMemberAdd, wire::encode_to_buffer(request),
                                [this](Exchange& e, const api::MemberAddResponse& response) {
                                  std::string json;
                                  append_member(response.member != nullptr ? *response.member : api::Member(),
                                                &json);
                                  respond(e, 201, kJson, json + "\n");
                                });
  }

  // False: a response has been sent.
  bool read_peer_urls(Exchange& exchange, wire::Arena& arena, wire::Repeated<std::string_view>* out) {
    const std::string_view type = exchange.header("content-type");
    if (type.substr(0, type.find(';')) != kJson) {
      respond_message(exchange, 415,
                      std::string("Bad Content-Type ").append(type).append(", accept application/json"));
      return false;
    }
    api::MemberAddRequest body;
    const wire::JsonResult result = wire::from_json(&body, exchange.body(), arena);
    if (!result.ok) respond_message(exchange, 400, result.error);
    *out = body.peerURLs;
    if (!result.ok) return false;
    const auto bad = std::find_if_not(out->begin(), out->end(), has_peer_scheme);
    if (bad == out->end()) return true;
    respond_message(exchange, 400,
                    std::string("URL scheme must be http, https, unix, or unixs: ").append(*bad));
    return false;
  }

  void list_members(const Ref<Exchange>& exchange, const std::string& name) {
    if (!name.empty() && name != "leader") return respond_message(*exchange, 404, "Not found");
    ask<api::MemberListResponse>(
        exchange, MethodId::kClusterMemberList, {},
        [this, lists_all = name.empty()](Exchange& e, const api::MemberListResponse& response) {
          const uint64_t leader = node_->monitor().status().leader;
          std::string json;
          for (const api::Member& member : response.members)
            if (lists_all || member.ID == leader)
              append_member(member, &json.append(json.empty() ? "" : ","));
          if (lists_all) return respond(e, 200, kJson, "{\"members\":[" + json + "]}\n");
          json.empty() ? respond_message(e, 503, "During election") : respond(e, 200, kJson, json + "\n");
        });
  }

  void machines(const Ref<Exchange>& exchange) {
    if (!allows(*exchange, "GET,HEAD")) return;
    ask<api::MemberListResponse>(exchange, MethodId::kClusterMemberList, {},
                                 [](Exchange& e, const api::MemberListResponse& response) {
                                   std::set<std::string_view> urls;
                                   for (const api::Member& member : response.members)
                                     urls.insert(member.clientURLs.begin(), member.clientURLs.end());
                                   std::string list;
                                   for (const std::string_view url : urls)
                                     list.append(list.empty() ? "" : ", ").append(url);
                                   e.respond(200, kPlainText, list);
                                 });
  }

  void statistics(const Ref<Exchange>& exchange, std::string_view name) {
    if (!allows(*exchange, "GET")) return;
    call(exchange, MethodId::kV2Statistics, v2::to_buffer(v2::encode(v2::Request{.path = std::string(name)})),
         [this](Exchange& e, const api::RpcError& error, const Buffer& message) {
           if (error == api::rpc_error(Error::kNotLeader))
             return respond_message(e, 403, "not current leader");
           if (!error.ok()) return respond_error(e, error);
           e.respond(200, kJson, as_text(decode(message).body.view()));
         });
  }

  void respond(Exchange& exchange, uint32_t status, std::string_view type, std::string_view body) {
    const std::string cluster = api::to_hex(node_->cluster_id());
    Fields fields;
    if (exchange.path().starts_with(kMembers)) fields.push_back({"x-etcd-cluster-id", cluster});
    exchange.respond(status, type, body, std::move(fields));
  }

  void respond_message(Exchange& exchange, uint32_t status, std::string_view message) {
    std::string json = "{\"message\":";
    v2::append_string(message, &json);
    respond(exchange, status, kJson, json + "}");
  }

  void respond_error(Exchange& exchange, const api::RpcError& error) {
    if (const std::string denial = denial_of(error); !denial.empty())
      return respond_message(exchange, 401, denial);
    if (error == api::rpc_error(Error::kPeerURLExist))
      return respond_message(exchange, 409, "membership: peerURL exists");
    if (error == api::rpc_error(Error::kMemberExist))
      return respond_message(exchange, 409, "membership: ID exists");
    respond_message(exchange, error.grpc_code == GrpcCode::kInvalidArgument ? 400 : 500, error.text);
  }

  // ---- Unary calls

  void call(const Ref<Exchange>& exchange, MethodId method, Buffer request,
            UniqueFunction<void(Exchange&, const api::RpcError&, const Buffer&)> done) {
    const auto response = std::make_shared<Buffer>();
    calls_.start(exchange, method, std::move(request),
                 {[response](Exchange&, const Buffer& message) { *response = message; },
                  [response, done = std::move(done)](Exchange& e, const api::RpcError& error) mutable {
                    done(e, error, std::exchange(*response, {}));
                  }});
  }

  // Sends error responses itself.
  template <typename Response, typename Done>
  void ask(const Ref<Exchange>& exchange, MethodId method, Buffer request, Done done) {
    call(exchange, method, std::move(request),
         [this, done](Exchange& e, const api::RpcError& error, const Buffer& message) {
           if (!error.ok()) return respond_error(e, error);
           wire::Arena arena;
           Response response;
           if (wire::decode(&response, as_text(message.view()), arena) != wire::DecodeError::kNone)
             return respond_message(e, 500, "the leader's response is malformed");
           done(e, response);
         });
  }

  static constexpr size_t kMaxDecodedBytes = 1u << 20;  // of a member in JSON

  Node* const node_;
  V2Calls calls_;
  LargeBodies large_bodies_;
};

}  // namespace

void add_v2_api(Router* router, Node* node, Executor* executor, NewSha256 new_sha256) {
  router->add(plugin::ListenerRole::kClient, "/v2/",
              [api = std::make_shared<V2Api>(node, executor, new_sha256)](const Ref<Exchange>& exchange) {
                api->serve(exchange);
              });
}

void add_disabled_v2_api(Router* router) {
  for (const char* path : {"/v2", "/v2/"}) {
    router->add(plugin::ListenerRole::kClient, path, [](const Ref<Exchange>& exchange) {
      exchange->respond_text(404, "the v2 API is off; start the member with --enable-v2");
    });
  }
}

}  // namespace quorate::gateway
