#include "system/cluster_e2e/steady_load.h"

#include <algorithm>
#include <random>
#include <stdexcept>
#include <utility>

#include "rpc.grpc.pb.h"
#include "support/process_server/server.h"

namespace quorate::test {
namespace {

namespace api = etcdserverpb;

constexpr size_t kNoiseBytes = 1 << 20;
constexpr size_t kLongLivedBytes = 5000;
constexpr uint64_t kRoundsPerSession = 4;
constexpr uint64_t kRoundsPerCompaction = 10;
constexpr char kWatchedKey[] = "small/0";

void check(const grpc::Status& status, const std::string& what) {
  if (!status.ok()) throw std::runtime_error(what + ": " + status.error_message());
}

void add_put(api::TxnRequest* txn, const std::string& key, std::string value, int64_t lease = 0) {
  api::PutRequest* put = txn->add_success()->mutable_request_put();
  put->set_key(key);
  put->set_value(std::move(value));
  put->set_lease(lease);
}

}  // namespace

// A connection, a login and a watch. Every failure throws std::runtime_error.
class SteadyLoad::Session {
 public:
  explicit Session(const std::string& endpoint) : channel_(connect_to(endpoint)) {
    log_in();
    prepare(&watch_context_, std::chrono::seconds(60));
    watch_ = watches_->Watch(&watch_context_);
    api::WatchRequest request;
    request.mutable_create_request()->set_key(kWatchedKey);
    api::WatchResponse response;
    is_watching_ = watch_->Write(request) && watch_->Read(&response) && !response.canceled();
  }
  ~Session() {
    watch_context_.TryCancel();
    for (api::WatchResponse response; watch_->Read(&response);) {
    }
    (void)watch_->Finish();
  }

  bool has_token() const { return !token_.empty(); }

  int64_t commit(const api::TxnRequest& txn) {
    api::TxnResponse response;
    check(kv_->Txn(context().get(), txn, &response), "Txn");
    return response.header().revision();
  }

  void await_event(int64_t revision) {
    api::WatchResponse response;
    while (is_watching_ && watch_->Read(&response) && !response.canceled())
      for (const auto& event : response.events())
        if (event.kv().mod_revision() >= revision) return;
    throw std::runtime_error("the watch ended before revision " + std::to_string(revision));
  }

  int64_t grant() {
    api::LeaseGrantRequest request;
    request.set_ttl(3);
    api::LeaseGrantResponse response;
    check(leases_->LeaseGrant(context().get(), request, &response), "LeaseGrant");
    return response.id();
  }

  void revoke(int64_t lease) {
    api::LeaseRevokeRequest request;
    request.set_id(lease);
    api::LeaseRevokeResponse response;
    const grpc::Status status = leases_->LeaseRevoke(context().get(), request, &response);
    if (status.error_code() != grpc::StatusCode::NOT_FOUND) check(status, "LeaseRevoke");  // or it expired
  }

  void compact(int64_t revision) {
    api::CompactionRequest request;
    request.set_revision(revision);
    api::CompactionResponse response;
    check(kv_->Compact(context().get(), request, &response), "Compact");
  }

  uint64_t bytes_in_use() {
    api::StatusResponse response;
    check(api::Maintenance::NewStub(channel_)->Status(context().get(), {}, &response), "Status");
    return static_cast<uint64_t>(response.dbsizeinuse());
  }

 private:
  void log_in() {
    api::AuthenticateRequest request;
    request.set_name("root");
    request.set_password(kRootPassword);
    api::AuthenticateResponse response;
    const grpc::Status status =
        api::Auth::NewStub(channel_)->Authenticate(context().get(), request, &response);
    if (status.error_code() != grpc::StatusCode::FAILED_PRECONDITION) check(status, "Authenticate");
    token_ = response.token();
  }

  void prepare(grpc::ClientContext* context, std::chrono::seconds limit) const {
    context->set_deadline(std::chrono::system_clock::now() + limit);
    if (has_token()) context->AddMetadata("token", token_);
  }
  std::unique_ptr<grpc::ClientContext> context() const {
    auto context = std::make_unique<grpc::ClientContext>();
    prepare(context.get(), std::chrono::seconds(20));
    return context;
  }

  const std::shared_ptr<grpc::Channel> channel_;
  const std::unique_ptr<api::KV::Stub> kv_ = api::KV::NewStub(channel_);
  const std::unique_ptr<api::Lease::Stub> leases_ = api::Lease::NewStub(channel_);
  const std::unique_ptr<api::Watch::Stub> watches_ = api::Watch::NewStub(channel_);
  std::string token_;
  grpc::ClientContext watch_context_;
  std::unique_ptr<grpc::ClientReaderWriter<api::WatchRequest, api::WatchResponse>> watch_;
  bool is_watching_ = false;
};

SteadyLoad::SteadyLoad(const Shape& shape, std::vector<std::string> endpoints)
    : shape_(shape), endpoints_(std::move(endpoints)), noise_(2 * kNoiseBytes, 0) {
  std::mt19937_64 random(1);
  for (char& c : noise_) c = static_cast<char>(random());
  thread_ = std::thread([this] { run(); });
}

SteadyLoad::~SteadyLoad() {
  stopping_ = true;
  thread_.join();
}

void SteadyLoad::set_endpoints(std::vector<std::string> endpoints) {
  const std::lock_guard lock(mutex_);
  endpoints_ = std::move(endpoints);
}

std::string SteadyLoad::error() const {
  const std::lock_guard lock(mutex_);
  return error_;
}

// Incompressible, so that the disk use does not depend on an engine's compression.
std::string SteadyLoad::value(size_t size) { return noise_.substr(++values_ * 104'729 % kNoiseBytes, size); }

void SteadyLoad::run() {
  if (!preload("static/", shape_.static_values, 8 << 10)) return;
  if (!preload("static-small/", 4 * shape_.static_values, 900)) return;
  if (!preload("long-lived/", shape_.long_lived_keys, kLongLivedBytes)) return;
  for (;;) {
    const auto next = std::chrono::steady_clock::now() + shape_.period;
    if (!retry([this](Session& session) { round(session); })) return;
    if (++rounds_ % kRoundsPerSession == 0) session_.reset();
    std::this_thread::sleep_until(next);
  }
}

bool SteadyLoad::retry(const std::function<void(Session&)>& work) {
  std::string last_error;
  const bool is_done = wait_until(Millis(120'000), [&] {
    if (stopping_) return true;
    try {
      if (!session_) {
        std::unique_lock lock(mutex_);
        const std::string endpoint = endpoints_[sessions_++ % endpoints_.size()];
        lock.unlock();
        session_ = std::make_unique<Session>(endpoint);
        if (session_->has_token()) ++logins_;
      }
      work(*session_);
      return true;
    } catch (const std::runtime_error& e) {
      last_error = e.what();
      session_.reset();
      return false;
    }
  });
  const std::lock_guard lock(mutex_);
  if (!is_done) error_ = last_error;
  return is_done && !stopping_;
}

bool SteadyLoad::preload(const std::string& prefix, uint64_t count, size_t size) {
  for (uint64_t i = 0; i < count;) {
    api::TxnRequest txn;
    for (; i < count && txn.success_size() < 100; ++i) add_put(&txn, prefix + std::to_string(i), value(size));
    if (!retry([&](Session& session) { session.commit(txn); })) return false;
  }
  return true;
}

void SteadyLoad::round(Session& session) {
  const uint64_t number = rounds_;
  api::TxnRequest large;
  for (uint64_t i = 0; i < shape_.large_values; ++i)
    add_put(&large, "large/" + std::to_string(number % 4) + "/" + std::to_string(i), value(32 << 10));
  if (number % 4 == 0) add_put(&large, "largest", value(shape_.large_values * 20'000));
  session.commit(large);

  const int64_t lease = session.grant();
  api::TxnRequest small;
  for (int i = 0; i < 64; ++i) add_put(&small, "small/" + std::to_string(i), value(200));
  add_put(&small, "long-lived/" + std::to_string(number % shape_.long_lived_keys), value(kLongLivedBytes));
  add_put(&small, "leased/" + std::to_string(number), value(200), lease);
  const int64_t revision = session.commit(small);
  session.await_event(revision);
  if (number % 2 == 0) session.revoke(lease);  // the others expire

  if (number % kRoundsPerCompaction != 0) return;
  peak_bytes_in_use_ = std::max(peak_bytes_in_use_.load(), session.bytes_in_use());
  if (const int64_t due = std::exchange(next_compaction_, revision); due != 0) session.compact(due);
}

}  // namespace quorate::test
