#include "channel.h"

#include <grpc/support/log.h>
#include <grpcpp/create_channel.h>
#include <grpcpp/generic/generic_stub.h>
#include <grpcpp/security/credentials.h>
#include <grpcpp/version_info.h>

// From this version on, gRPC logs through Abseil.
#if GRPC_CPP_VERSION_MAJOR * 1000 + GRPC_CPP_VERSION_MINOR >= 1065
#define QUORATE_GRPC_LOGS_WITH_ABSEIL
#include <absl/log/globals.h>
#include <absl/log/initialize.h>
#include <absl/log/log_sink_registry.h>
#endif

#include <algorithm>
#include <atomic>
#include <climits>
#include <condition_variable>
#include <mutex>
#include <thread>

#include "connect_error.h"
#include "hosts_file.h"

#ifdef __SANITIZE_THREAD__
extern "C" void __tsan_acquire(void* address);
extern "C" void __tsan_release(void* address);
#endif

namespace quorate::client {
namespace {

constexpr Duration kLookUpInterval{1000};

// The tag of an operation on the completion queue.
class Tag {
 public:
  virtual ~Tag() = default;
  virtual void complete(bool ok) = 0;
  // gRPC is not built for ThreadSanitizer, which must be told that the queue orders these two.
  void* tag() {
#ifdef __SANITIZE_THREAD__
    __tsan_release(this);
#endif
    return this;
  }
  static Tag* of(void* tag) {
#ifdef __SANITIZE_THREAD__
    __tsan_acquire(tag);
#endif
    return static_cast<Tag*>(tag);
  }
};

class Waiter final : public Tag {
 public:
  void complete(bool ok) override {
    const std::lock_guard lock(mutex_);  // held while notifying: the waiter may destroy this at once
    result_ = ok;
    completed_.notify_one();
  }
  bool wait_until(Deadline deadline) {
    std::unique_lock lock(mutex_);
    return completed_.wait_until(lock, deadline, [&] { return result_.has_value(); });
  }
  bool wait() {
    std::unique_lock lock(mutex_);
    completed_.wait(lock, [&] { return result_.has_value(); });
    return *result_;
  }

 private:
  std::mutex mutex_;
  std::condition_variable completed_;
  std::optional<bool> result_;
};

grpc::ByteBuffer to_buffer(const std::string& bytes) {
  const grpc::Slice slice(bytes);
  return {&slice, 1};
}

void copy_bytes(const grpc::ByteBuffer& buffer, std::string& bytes) {
  bytes.clear();
  std::vector<grpc::Slice> slices;
  if (!buffer.Dump(&slices).ok()) return;
  bytes.reserve(buffer.Length());
  for (const grpc::Slice& slice : slices)
    bytes.append(reinterpret_cast<const char*>(slice.begin()), slice.size());
}

Status to_status(const grpc::Status& status) {
  if (status.error_code() == grpc::DEADLINE_EXCEEDED && status.error_message() == "Deadline Exceeded")
    return timed_out();
  return {static_cast<Code>(status.error_code()), status.error_message()};
}

// A ClientContext that a stop token cancels.
class Context {
 public:
  explicit Context(const Attempt& attempt) : on_stop_(attempt.stop, [this] { cancel(); }) {
    if (attempt.deadline != kNever)
      context_.set_deadline(std::chrono::system_clock::now() + time_until(attempt.deadline));
    if (!attempt.token.empty()) context_.AddMetadata("token", attempt.token);
    if (attempt.require_leader) context_.AddMetadata("hasleader", "true");
  }
  grpc::ClientContext* get() { return &context_; }
  void cancel() {
    canceled_ = true;
    context_.TryCancel();
  }
  Status result(const grpc::Status& status) const {
    return canceled_ && status.error_code() == grpc::CANCELLED ? canceled() : to_status(status);
  }

 private:
  grpc::ClientContext context_;
  std::atomic<bool> canceled_ = false;
  std::stop_callback<std::function<void()>> on_stop_;
};

struct UnaryCall {
  explicit UnaryCall(const Attempt& attempt) : context(attempt) {}
  void start(const std::shared_ptr<grpc::Channel>& channel, grpc::CompletionQueue& queue,
             const std::string& method, const std::string& request, Tag& done) {
    reader = grpc::GenericStub(channel).PrepareUnaryCall(context.get(), method, to_buffer(request), &queue);
    reader->StartCall();
    reader->Finish(&response, &status, done.tag());
  }

  Context context;
  std::unique_ptr<grpc::GenericClientAsyncResponseReader> reader;
  grpc::ByteBuffer response;
  grpc::Status status;
};

// Deletes itself when it completes.
struct BackgroundCall final : Tag {
  BackgroundCall(const Attempt& attempt, std::function<void(const Status&)> callback)
      : call(attempt), done(std::move(callback)) {}
  void complete(bool) override {
    done(call.context.result(call.status));
    delete this;
  }

  UnaryCall call;
  std::function<void(const Status&)> done;
};

class GrpcStream final : public RawStream {
 public:
  GrpcStream(const std::shared_ptr<grpc::Channel>& channel, grpc::CompletionQueue& queue,
             const Attempt& attempt)
      : context_(attempt),
        call_(grpc::GenericStub(channel).PrepareCall(context_.get(), attempt.method, &queue)) {
    Waiter started;
    call_->StartCall(started.tag());
    writable_ = started.wait();
  }
  ~GrpcStream() override {
    if (finished_) return;
    cancel();
    (void)finish();
  }

  bool write(const std::string& request) override {
    const std::lock_guard lock(write_mutex_);
    if (!writable_) return false;
    Waiter written;
    call_->Write(to_buffer(request), written.tag());
    writable_ = written.wait();
    return writable_;
  }

  void close_writes() override {
    const std::lock_guard lock(write_mutex_);
    if (!std::exchange(writable_, false)) return;
    Waiter closed;
    call_->WritesDone(closed.tag());
    closed.wait();
  }

  bool read(std::string& response, Deadline deadline) override {
    grpc::ByteBuffer buffer;
    Waiter arrived;
    call_->Read(&buffer, arrived.tag());
    if (deadline != kNever && !arrived.wait_until(deadline)) {
      expired_ = true;
      cancel();
    }
    if (!arrived.wait() || expired_) return false;
    copy_bytes(buffer, response);
    return true;
  }

  Status finish() override {
    grpc::Status status;
    Waiter ended;
    call_->Finish(&status, ended.tag());
    ended.wait();
    finished_ = true;
    return expired_ ? timed_out() : context_.result(status);
  }

  void cancel() override { context_.cancel(); }

 private:
  Context context_;
  std::unique_ptr<grpc::GenericClientAsyncReaderWriter> call_;
  std::mutex write_mutex_;
  bool writable_ = false;
  bool expired_ = false;
  bool finished_ = false;
};

// Makes a channel to a target in gRPC's syntax.
using Connect =
    std::function<std::shared_ptr<grpc::Channel>(const std::string& target, const TlsFiles& files)>;

class GrpcChannel final : public Channel {
 public:
  GrpcChannel(Address address, TlsOptions tls, TlsFiles files, Connect connect, grpc::CompletionQueue& queue,
              std::stop_token closing)
      : address_(std::move(address)),
        tls_(std::move(tls)),
        connect_(std::move(connect)),
        queue_(queue),
        closing_(std::move(closing)),
        files_(std::move(files)) {
    look_up();
  }

  bool connected() override {
    const grpc_connectivity_state state = channel()->GetState(true);
    if (state != GRPC_CHANNEL_READY) look_up();
    return state == GRPC_CHANNEL_READY;
  }

  std::string failure() override {
    if (channel()->GetState(false) != GRPC_CHANNEL_TRANSIENT_FAILURE) return "no response";
    // gRPC reports the cause only to a call that fails for it.
    std::string ignored;
    const Status status = call({"/grpc.health.v1.Health/Check", deadline_after(Duration(100))}, {}, ignored);
    if (status.ok() || status.code == Code::kDeadlineExceeded) return "no response";
    std::string cause = explain_connect_error(status.message, address_.tls);
    if (const std::lock_guard lock(mutex_); !files_problem_.empty()) cause += " (" + files_problem_ + ")";
    return cause;
  }

  Status call(const Attempt& attempt, const std::string& request, std::string& response) override {
    UnaryCall call(attempt);
    Waiter done;
    call.start(channel(), queue_, attempt.method, request, done);
    done.wait();
    if (!call.status.ok()) return call.context.result(call.status);
    if (!call.response.Valid()) return {Code::kUnavailable, "the server ended the call without a response"};
    copy_bytes(call.response, response);
    return {};
  }

  void start_call(const Attempt& attempt, const std::string& request,
                  std::function<void(const Status&)> done) override {
    Attempt bounded = attempt;
    bounded.stop = closing_;
    auto* background = new BackgroundCall(bounded, std::move(done));
    background->call.start(channel(), queue_, attempt.method, request, *background);
  }

  std::unique_ptr<RawStream> stream(const Attempt& attempt) override {
    return std::make_unique<GrpcStream>(channel(), queue_, attempt);
  }

 private:
  std::shared_ptr<grpc::Channel> channel() {
    const std::lock_guard lock(mutex_);
    return channel_;
  }

  // gRPC's resolver waits for DNS even if the hosts file has the name, so such a name never reaches it. A
  // call keeps its channel alive when that is replaced.
  void look_up() {
    const std::lock_guard lock(mutex_);
    if (Clock::now() < next_look_up_) return;
    next_look_up_ = deadline_after(kLookUpInterval);
    std::string target = target_from_hosts_file(address_.host, address_.port);
    if (target.empty()) target = address_.target;
    const Result<bool> is_renewed = address_.tls ? reread_tls_files(tls_, files_) : Result<bool>(false);
    files_problem_ = is_renewed.ok() ? "" : is_renewed.status().message;
    if (target != target_ || (is_renewed.ok() && *is_renewed)) channel_ = connect_(target, files_);
    target_ = target;
  }

  const Address address_;
  const TlsOptions tls_;
  const Connect connect_;
  grpc::CompletionQueue& queue_;
  std::stop_token closing_;
  std::mutex mutex_;  // guards the rest
  std::shared_ptr<grpc::Channel> channel_;
  TlsFiles files_;
  std::string target_, files_problem_;
  Deadline next_look_up_{};
};

int milliseconds(Duration duration) {
  return static_cast<int>(std::clamp<int64_t>(duration.count(), 1, INT_MAX));
}

grpc::ChannelArguments channel_arguments(const Options& options) {
  grpc::ChannelArguments arguments;
  const size_t max_receive = options.max_receive_bytes == 0 ? INT_MAX : options.max_receive_bytes;
  arguments.SetMaxReceiveMessageSize(static_cast<int>(std::min<size_t>(max_receive, INT_MAX)));
  arguments.SetUserAgentPrefix("quorate-client");
  arguments.SetInt(GRPC_ARG_USE_LOCAL_SUBCHANNEL_POOL, 1);
  arguments.SetInt(GRPC_ARG_ENABLE_HTTP_PROXY, 0);
  // A retry policy from DNS could repeat writes.
  arguments.SetInt(GRPC_ARG_SERVICE_CONFIG_DISABLE_RESOLUTION, 1);
  arguments.SetInt(GRPC_ARG_DNS_MIN_TIME_BETWEEN_RESOLUTIONS_MS, milliseconds(kLookUpInterval));
  arguments.SetInt(GRPC_ARG_INITIAL_RECONNECT_BACKOFF_MS, 100);
  arguments.SetInt(GRPC_ARG_MAX_RECONNECT_BACKOFF_MS, 1000);
  // Despite its name, the time limit of one attempt to connect.
  arguments.SetInt(GRPC_ARG_MIN_RECONNECT_BACKOFF_MS,
                   milliseconds(std::max(options.dial_timeout, Duration(5000))));
  if (options.keepalive_time > Duration::zero()) {
    arguments.SetInt(GRPC_ARG_KEEPALIVE_TIME_MS, milliseconds(options.keepalive_time));
    arguments.SetInt(GRPC_ARG_KEEPALIVE_TIMEOUT_MS, milliseconds(options.keepalive_timeout));
    arguments.SetInt(GRPC_ARG_HTTP2_MAX_PINGS_WITHOUT_DATA, 0);
  }
  return arguments;
}

// Runs when the handshake is over, before gRPC sends anything on the connection.
class ServerVerifier final : public grpc::experimental::ExternalCertificateVerifier {
 public:
  explicit ServerVerifier(ServerCheck check) : check_(std::move(check)) {}

  bool Verify(grpc::experimental::TlsCustomVerificationCheckRequest* request,
              std::function<void(grpc::Status)>, grpc::Status* result) override {
    const grpc::string_ref chain = request->peer_cert_full_chain();
    const std::string problem = check_({chain.data(), chain.size()});
    *result = problem.empty() ? grpc::Status::OK
                              : grpc::Status(grpc::UNAUTHENTICATED, "certificate verify failed: " + problem);
    return true;
  }
  void Cancel(grpc::experimental::TlsCustomVerificationCheckRequest*) override {}

 private:
  const ServerCheck check_;
};

// ServerVerifier takes the place of gRPC's checks, whose rules are not etcd's.
std::shared_ptr<grpc::ChannelCredentials> tls_credentials(const TlsFiles& files,
                                                          const std::string& server_name) {
  namespace tls = grpc::experimental;
  tls::TlsChannelCredentialsOptions options;
  options.set_verify_server_certs(false);
  options.set_check_call_host(false);
  options.set_certificate_verifier(
      tls::ExternalCertificateVerifier::Create<ServerVerifier>(make_server_check(files, server_name)));
  std::vector<tls::IdentityKeyCertPair> pairs;
  if (!files.cert.empty()) pairs.push_back({files.key, files.cert});
  options.set_certificate_provider(
      std::make_shared<tls::StaticDataCertificateProvider>(marker_root(), pairs));
  options.watch_root_certs();
  if (!pairs.empty()) options.watch_identity_key_cert_pairs();
  return tls::TlsCredentials(options);
}

class GrpcTransport final : public Transport {
 public:
  GrpcTransport(const Options& options, TlsFiles files)
      : arguments_(channel_arguments(options)),
        tls_(options.tls),
        files_(std::move(files)),
        thread_([this] { run(); }) {}
  ~GrpcTransport() override {
    closing_.request_stop();
    queue_.Shutdown();
    thread_.join();
  }

  std::unique_ptr<Channel> open(const Address& address) override {
    grpc::ChannelArguments arguments = arguments_;
    if (address.tls && !address.server_name.empty()) {
      arguments.SetSslTargetNameOverride(address.server_name);
    } else if (!address.host.empty()) {  // the target may be a list of addresses
      const bool is_ipv6 = address.host.find(':') != std::string::npos;
      arguments.SetString(GRPC_ARG_DEFAULT_AUTHORITY, (is_ipv6 ? "[" + address.host + "]" : address.host) +
                                                          ":" + std::to_string(address.port));
    }
    const Connect connect = [address, arguments](const std::string& target, const TlsFiles& files) {
      const std::string& name = address.server_name.empty() ? address.host : address.server_name;
      return grpc::CreateCustomChannel(
          target, address.tls ? tls_credentials(files, name) : grpc::InsecureChannelCredentials(), arguments);
    };
    return std::make_unique<GrpcChannel>(address, tls_, files_, connect, queue_, closing_.get_token());
  }

 private:
  void run() {
    void* tag = nullptr;
    bool ok = false;
    while (queue_.Next(&tag, &ok)) Tag::of(tag)->complete(ok);
  }

  grpc::CompletionQueue queue_;
  const grpc::ChannelArguments arguments_;
  const TlsOptions tls_;
  const TlsFiles files_;
  std::stop_source closing_;
  std::thread thread_;
};

}  // namespace

#ifdef QUORATE_GRPC_LOGS_WITH_ABSEIL
void capture_grpc_log() {
  class Sink final : public absl::LogSink {
    void Send(const absl::LogEntry& entry) override {
      if (entry.log_severity() == absl::LogSeverity::kError ||
          entry.text_message().find("Handshake failed") != std::string_view::npos)
        on_grpc_error(entry.source_filename(), entry.text_message());
    }
  };
  static std::once_flag once;
  std::call_once(once, [] {
    absl::InitializeLog();
    absl::SetStderrThreshold(absl::LogSeverityAtLeast::kInfinity);
    absl::AddLogSink(new Sink);  // gRPC's threads may log during exit
  });
}
#else
void capture_grpc_log() {
  gpr_set_log_function([](gpr_log_func_args* entry) {
    if (entry->severity == GPR_LOG_SEVERITY_ERROR) on_grpc_error(entry->file, entry->message);
  });
}
#endif

std::unique_ptr<Transport> Transport::create(const Options& options, const TlsFiles& files) {
  // gRPC is never shut down: doing so with the last client blocks, and races with the process's exit.
  static std::once_flag once;
  std::call_once(once, grpc_init);
  return std::make_unique<GrpcTransport>(options, files);
}

}  // namespace quorate::client
