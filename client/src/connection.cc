// Balancing, failover and login.
#include "quorate/client/connection.h"

#include <algorithm>
#include <atomic>
#include <climits>
#include <condition_variable>
#include <map>
#include <mutex>
#include <random>
#include <set>

#include "channel.h"
#include "client/internal/reason.h"
#include "quorate/client/proto/rpc.pb.h"
#include "settings.h"

namespace quorate::client {
namespace {

namespace pb = etcdserverpb;

constexpr std::string_view kAuthenticate = "/etcdserverpb.Auth/Authenticate";
constexpr int kMaxLogins = 3;               // in one call
constexpr Duration kMaxFirstAttempt{3000};  // of a read that another member could serve
constexpr Duration kMinRetryTime{50};       // a later retry would only turn a clear refusal into a timeout
constexpr Duration kProbeInterval{500};
constexpr Duration kProbeTimeout{2000};

struct Traits {
  bool read_only = false;
  bool needs_leader = true;
};

Traits traits_of(const pb::TxnRequest& txn) {
  Traits traits{.read_only = true, .needs_leader = false};
  for (const auto* ops : {&txn.success(), &txn.failure()}) {
    for (const pb::RequestOp& op : *ops) {
      if (!op.has_request_range()) return {};
      traits.needs_leader = traits.needs_leader || !op.request_range().serializable();
    }
  }
  return traits;
}

// `request` is null for a stream.
Traits traits_of(std::string_view method, const Message* request) {
  if (const auto* range = dynamic_cast<const pb::RangeRequest*>(request))
    return {true, !range->serializable()};
  if (const auto* txn = dynamic_cast<const pb::TxnRequest*>(request)) return traits_of(*txn);
  if (const auto* list = dynamic_cast<const pb::MemberListRequest*>(request))
    return {true, list->linearizable()};
  if (const auto* alarm = dynamic_cast<const pb::AlarmRequest*>(request))
    return {alarm->action() == pb::AlarmRequest::GET, true};
  if (method.starts_with("/grpc.health.")) return {true, false};
  const std::string_view name = method.substr(method.rfind('/') + 1);
  if (name == "Defragment") return {false, false};
  for (const std::string_view local : {"Status", "Hash", "HashKV", "Snapshot", "RangeStream"})
    if (name == local) return {true, false};
  for (const std::string_view read : {"LeaseKeepAlive", "LeaseTimeToLive", "LeaseLeases", "Authenticate",
                                      "AuthStatus", "UserGet", "UserList", "RoleGet", "RoleList", "Leader"})
    if (name == read) return {true, true};
  return {};
}

Status check_method(std::string_view method) {
  if (method.starts_with('/') && is_printable(method)) return {};
  return {Code::kInvalidArgument, "a method is a path such as /etcdserverpb.KV/Put"};
}

Status serialize(const Message& message, size_t limit, std::string& bytes) {
  if (limit == 0 || limit > INT_MAX) limit = INT_MAX;
  if (const size_t size = message.ByteSizeLong(); size > limit) {
    return {Code::kResourceExhausted, "trying to send message larger than max (" + std::to_string(size) +
                                          " vs. " + std::to_string(limit) + ")"};
  }
  if (!message.SerializeToString(&bytes)) return {Code::kInternal, "the request cannot be serialized"};
  return {};
}

Status malformed(const Message& response) {
  return {Code::kInternal, "the response is not a valid " + std::string(response.GetTypeName())};
}

struct Endpoint {
  std::string name;
  std::unique_ptr<Channel> channel;
  // It failed a call, and is used only as a last resort until it passes a probe.
  std::atomic<bool> suspect = false;
  std::atomic<bool> probing = false;
  std::atomic<Deadline> next_probe{};
};

using Pool = std::vector<Endpoint*>;

struct Token {
  std::string text{};
  uint64_t login = 0;  // which login returned it
};

class Balancer final : public Connection, public std::enable_shared_from_this<Balancer> {
 public:
  Balancer(Options options, const TlsFiles& files, std::string password)
      : options_(std::move(options)),
        password_(std::move(password)),
        transport_(Transport::create(options_, files)) {}

  Status add_endpoints() {
    for (const std::string& name : options_.endpoints) {
      const Result<Endpoint*> endpoint = find_endpoint(name);
      if (!endpoint.ok()) return endpoint.status();
      if (std::find(pool_.begin(), pool_.end(), *endpoint) == pool_.end()) pool_.push_back(*endpoint);
    }
    return {};
  }

  const Options& options() const override { return options_; }

  Status wait_connected(const CallOptions& call) override {
    const Result<Pool> pool = pool_for(call);
    if (!pool.ok()) return pool.status();
    return pick(*pool, deadline_after(call.timeout.value_or(options_.dial_timeout)), call.stop).status();
  }

  Status call(std::string_view method, const Message& request, Message& response,
              const CallOptions& call) override;
  Result<std::unique_ptr<Stream>> stream(std::string_view method, const CallOptions& call) override;

  bool discard(const Token& refused) {
    const std::lock_guard lock(mutex_);
    if (token_.login == refused.login) logged_in_ = false;
    return !options_.user.empty();
  }

 private:
  Result<Endpoint*> find_endpoint(const std::string& name);
  Result<Pool> pool_for(const CallOptions& call);
  Result<Endpoint*> pick(const Pool& pool, Deadline deadline, const std::stop_token& stop);
  Endpoint* try_pick(const Pool& pool);
  static void probe(Endpoint& endpoint);
  Result<Token> token(const CallOptions& call, Deadline deadline);
  Status send(const Pool& pool, Attempt attempt, bool read_only, const std::string& request,
              std::string& response);

  const Options options_;
  std::string password_;  // belongs to the thread that logs in
  Pool pool_;
  std::atomic<size_t> round_robin_ = std::random_device()();

  std::mutex mutex_;
  std::map<std::string, Endpoint> endpoints_;
  std::condition_variable_any login_ended_;
  Token token_;
  bool logged_in_ = false;
  bool logging_in_ = false;

  // Last: its destructor waits for the probes, which use the endpoints.
  const std::unique_ptr<Transport> transport_;
};

class BalancedStream final : public Stream {
 public:
  BalancedStream(std::shared_ptr<Balancer> balancer, Endpoint& endpoint, const Attempt& attempt, Token token)
      : balancer_(std::move(balancer)),
        endpoint_(endpoint),
        token_(std::move(token)),
        raw_(endpoint.channel->stream(attempt)) {}

  bool write(const Message& request) override {
    std::string bytes;
    Status status = serialize(request, balancer_->options().max_send_bytes, bytes);
    if (status.ok()) return raw_->write(bytes);
    fail(std::move(status));
    return false;
  }
  void close_writes() override { raw_->close_writes(); }
  bool read(Message& response) override { return read_within(response, kNoTimeout); }

  bool read_within(Message& response, Duration timeout) override {
    if (ended_) return false;
    std::string bytes;
    if (raw_->read(bytes, deadline_after(timeout))) {
      if (response.ParseFromString(bytes)) return true;
      fail(malformed(response));
    }
    ended_ = true;
    status_ = raw_->finish();
    if (const std::lock_guard lock(mutex_); failure_) status_ = *failure_;
    status_.endpoint = endpoint_.name;
    if (status_.code != Code::kCanceled && is_member_failure(status_)) endpoint_.suspect = true;
    if (is_token_refusal(status_)) discard_token();
    return false;
  }

  Status status() const override { return status_; }
  void cancel() override { raw_->cancel(); }
  const std::string& endpoint() const override { return endpoint_.name; }
  bool discard_token() override { return balancer_->discard(token_); }

 private:
  void fail(Status status) {
    const std::lock_guard lock(mutex_);
    failure_ = std::move(status);
    raw_->cancel();
  }

  const std::shared_ptr<Balancer> balancer_;
  Endpoint& endpoint_;
  const Token token_;
  const std::unique_ptr<RawStream> raw_;
  bool ended_ = false;
  Status status_;
  std::mutex mutex_;
  std::optional<Status> failure_;  // why this side ended the stream
};

Result<Endpoint*> Balancer::find_endpoint(const std::string& name) {
  const std::lock_guard lock(mutex_);
  if (const auto it = endpoints_.find(name); it != endpoints_.end()) return &it->second;
  const Result<Address> address = parse_endpoint(name, options_.tls);
  if (!address.ok()) return address.status();
  Endpoint& endpoint = endpoints_[name];
  endpoint.name = name;
  endpoint.channel = transport_->open(*address);
  return &endpoint;
}

Result<Pool> Balancer::pool_for(const CallOptions& call) {
  if (call.endpoint.empty()) return pool_;
  const Result<Endpoint*> endpoint = find_endpoint(call.endpoint);
  if (!endpoint.ok()) return endpoint.status();
  return Pool{*endpoint};
}

// A linearizable read shows that the member has a quorum. A refusal for lack of a token will do as well.
void Balancer::probe(Endpoint& endpoint) {
  if (Clock::now() < endpoint.next_probe.load() || endpoint.probing.exchange(true)) return;
  pb::RangeRequest request;
  request.set_key("health");
  request.set_count_only(true);
  const Attempt attempt{
      .method = "/etcdserverpb.KV/Range", .deadline = deadline_after(kProbeTimeout), .require_leader = true};
  endpoint.channel->start_call(attempt, request.SerializeAsString(), [&endpoint](const Status& status) {
    if (!is_member_failure(status)) endpoint.suspect = false;
    endpoint.next_probe = deadline_after(kProbeInterval);
    endpoint.probing = false;
  });
}

Endpoint* Balancer::try_pick(const Pool& pool) {
  Pool healthy, suspect;
  for (Endpoint* endpoint : pool) {
    if (endpoint->channel->connected()) (endpoint->suspect ? suspect : healthy).push_back(endpoint);
  }
  if (pool.size() > 1) {
    for (Endpoint* endpoint : suspect) probe(*endpoint);
  }
  const Pool& best = healthy.empty() ? suspect : healthy;
  return best.empty() ? nullptr : best[round_robin_++ % best.size()];
}

Result<Endpoint*> Balancer::pick(const Pool& pool, Deadline deadline, const std::stop_token& stop) {
  for (Duration pause(1);; pause = std::min(pause + Duration(1), Duration(25))) {
    if (stop.stop_requested()) return canceled();
    if (Endpoint* endpoint = try_pick(pool)) return endpoint;
    if (Clock::now() >= deadline) break;
    sleep_until(std::min(deadline, Clock::now() + pause), stop);
  }
  std::string text = "cannot connect to ";
  for (Endpoint* endpoint : pool) {
    if (endpoint != pool.front()) text += "; ";
    text.append(endpoint->name).append(": ").append(endpoint->channel->failure());
  }
  return Status{Code::kUnavailable, text};
}

// One thread logs in for all: a login costs the server a password hash.
Result<Token> Balancer::token(const CallOptions& call, Deadline deadline) {
  if (options_.user.empty()) return Token{options_.token};
  std::unique_lock lock(mutex_);
  if (!login_ended_.wait_until(lock, call.stop, deadline, [&] { return !logging_in_; }))
    return call.stop.stop_requested() ? canceled() : timed_out();
  if (logged_in_) return token_;
  logging_in_ = true;
  lock.unlock();

  pb::AuthenticateRequest request;
  request.set_name(options_.user);
  // The file may be missing for a moment while it is replaced.
  if (!options_.password_file.empty())
    if (const Result<std::string> password = read_password_file(options_.password_file); password.ok())
      password_ = *password;
  request.set_password(password_);
  pb::AuthenticateResponse response;
  Status status =
      this->call(kAuthenticate, request, response, {time_until(deadline), call.stop, call.endpoint});
  // Blanks at the end of a file may be part of the password, but more often an editor has left them.
  request.set_password(password_.substr(0, password_.find_last_not_of(" \t\r\n") + 1));
  if (reason_of(status) == Reason::kLoginFailed && !options_.password_file.empty() &&
      request.password() != password_)
    status = this->call(kAuthenticate, request, response, {time_until(deadline), call.stop, call.endpoint});
  if (reason_of(status) == Reason::kAuthNotEnabled) status = {};
  if (!is_printable(response.token())) status = malformed(response);

  lock.lock();
  logging_in_ = false;
  login_ended_.notify_all();
  if (!status.ok()) return status;
  logged_in_ = true;
  token_ = {response.token(), token_.login + 1};
  return token_;
}

// Tries members in turn for as long as that is safe.
Status Balancer::send(const Pool& pool, Attempt attempt, bool read_only, const std::string& request,
                      std::string& response) {
  const Deadline deadline = attempt.deadline;
  // A member that hangs must not use up the whole timeout. Later attempts are not cut short, as the read may
  // simply be slow.
  bool cut_short = read_only && pool.size() > 1 && !attempt.method.starts_with("/etcdserverpb.Maintenance/");
  std::set<const Endpoint*> learners;
  for (Backoff backoff;;) {
    const Result<Endpoint*> picked = pick(pool, deadline, attempt.stop);
    if (!picked.ok()) return picked.status();
    if (Clock::now() >= deadline) return timed_out();
    Endpoint& endpoint = **picked;
    attempt.deadline = std::exchange(cut_short, false)
                           ? deadline_after(std::min(time_until(deadline) / 3, kMaxFirstAttempt))
                           : deadline;
    Status status = endpoint.channel->call(attempt, request, response);
    status.endpoint = endpoint.name;
    if (status.ok()) return status;
    status.outcome_unknown = !read_only && !is_certainly_not_applied(status);
    if (attempt.stop.stop_requested() || !is_member_failure(status)) return status;
    endpoint.suspect = true;
    if (status.outcome_unknown) return status;
    if (reason_of(status) == Reason::kLearner) learners.insert(&endpoint);
    if (learners.size() == pool.size()) return status;
    if (!backoff.wait(deadline - kMinRetryTime, attempt.stop))
      return attempt.stop.stop_requested() ? canceled() : status;
  }
}

Status Balancer::call(std::string_view method, const Message& request, Message& response,
                      const CallOptions& call) {
  const Result<Pool> pool = pool_for(call);
  if (!pool.ok()) return pool.status();
  if (Status status = check_method(method); !status.ok()) return status;
  std::string request_bytes, response_bytes;
  if (Status status = serialize(request, options_.max_send_bytes, request_bytes); !status.ok()) return status;

  const Traits traits = traits_of(method, &request);
  Attempt attempt{.method = std::string(method),
                  .deadline = deadline_after(call.timeout.value_or(options_.request_timeout)),
                  .stop = call.stop,
                  .require_leader = call.require_leader.value_or(traits.needs_leader)};
  const bool is_login = method == kAuthenticate;
  for (int logins = 1;; ++logins) {
    const Result<Token> token = is_login ? Result<Token>(Token()) : this->token(call, attempt.deadline);
    if (!token.ok()) return token.status();
    attempt.token = token->text;
    Status status = send(*pool, attempt, traits.read_only, request_bytes, response_bytes);
    if (status.ok() && !response.ParseFromString(response_bytes))
      return {Code::kInternal, malformed(response).message, status.endpoint, !traits.read_only};
    if (is_login || !is_token_refusal(status) || !discard(*token) || logins == kMaxLogins) return status;
  }
}

Result<std::unique_ptr<Stream>> Balancer::stream(std::string_view method, const CallOptions& call) {
  const Result<Pool> pool = pool_for(call);
  if (!pool.ok()) return pool.status();
  if (Status status = check_method(method); !status.ok()) return status;
  const Deadline deadline = deadline_after(call.timeout.value_or(kNoTimeout));
  const Deadline open_deadline = std::min(deadline, deadline_after(options_.request_timeout));
  const Result<Token> token = this->token(call, open_deadline);
  if (!token.ok()) return token.status();
  const Result<Endpoint*> endpoint = pick(*pool, open_deadline, call.stop);
  if (!endpoint.ok()) return endpoint.status();
  const Attempt attempt{std::string(method), deadline, call.stop, token->text,
                        call.require_leader.value_or(traits_of(method, nullptr).needs_leader)};
  return std::unique_ptr<Stream>(
      std::make_unique<BalancedStream>(shared_from_this(), **endpoint, attempt, *token));
}

}  // namespace

Result<std::shared_ptr<Connection>> Connection::open(Options options) {
  if (Status status = check_options(options); !status.ok()) return status;
  const Result<TlsFiles> files = read_tls_files(options.tls);
  if (!files.ok()) return files.status();
  const Result<std::string> password = options.password_file.empty()
                                           ? Result<std::string>(options.password)
                                           : read_password_file(options.password_file);
  if (!password.ok()) return password.status();
  if (!can_read_again(options.password_file)) {
    options.password = *password;
    options.password_file.clear();
  }
  const auto balancer = std::make_shared<Balancer>(std::move(options), *files, *password);
  if (Status status = balancer->add_endpoints(); !status.ok()) return status;
  return std::shared_ptr<Connection>(balancer);
}

}  // namespace quorate::client
