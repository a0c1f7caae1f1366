// The checker calls every method that the SDK lets a plugin implement, and the list of duties names every
// check.
//
// The checks run in this process, on wrappers around real plugins that note each call.
#include <algorithm>
#include <deque>
#include <mutex>
#include <sstream>

#include "plugins/conformance/checker.h"
#include "quorate/plugin/auth_certificate.h"
#include "quorate/plugin/auth_channel.h"
#include "quorate/plugin/auth_channel_health.h"
#include "quorate/plugin/auth_lifecycle.h"
#include "quorate/plugin/auth_login.h"
#include "quorate/plugin/auth_policy.h"
#include "quorate/plugin/auth_revocation.h"
#include "quorate/plugin/http.h"
#include "quorate/plugin/storage_load.h"
#include "quorate/plugin/storage_space.h"
#include "quorate/plugin/transport_threads.h"

namespace quorate::check::spies {
namespace {

using namespace plugin;  // NOLINT(google-build-using-namespace): it needs nearly every name

std::mutex seen_mutex;
Names seen;  // "Interface::method"

template <typename Interface>
Interface* note(Interface* inner, const char* name) {
  const std::lock_guard lock(seen_mutex);
  seen.insert(name);
  return inner;
}

// The wrapped object as that interface, for a call of that method.
#define CALL(Interface, method) note(as<Interface>(), #Interface "::" #method)->method

// Wraps an object of type `Main`, and offers those of the `Optional` interfaces that it has.
template <typename Main, typename... Optional>
class Spy : public Counted<Main>, public Optional... {
 public:
  explicit Spy(Ref<Main> inner) : inner_(std::move(inner)) {}
  void* query(const char* id) noexcept override {
    void* found = CALL(Object, query)(id);
    if (found == nullptr) return nullptr;
    found = static_cast<Main*>(this);
    ((found = std::string_view(id) == Optional::kId ? static_cast<Optional*>(this) : found), ...);
    return found;
  }
  void retain() noexcept override { note(this, "Object::retain")->Counted<Main>::retain(); }
  void release() noexcept override { note(this, "Object::release")->Counted<Main>::release(); }

 protected:
  template <typename Interface>
  Interface* as() const {
    if constexpr (std::is_base_of_v<Interface, Main>)
      return inner_.get();
    else
      return static_cast<Interface*>(inner_->query(Interface::kId));
  }

 private:
  const Ref<Main> inner_;
};

// Replaces what a call has put into `*out`.
template <typename Wrapper, typename Interface>
Status wrap(Status status, Interface** out) {
  if (status.ok() && *out != nullptr) *out = new Wrapper(Ref<Interface>::adopt(*out));
  return status;
}

// ---- Storage

struct ViewSpy final : Spy<ReadView> {
  using Spy::Spy;
  Mark mark() noexcept override { return CALL(ReadView, mark)(); }
  Status get(uint32_t k, ByteView key, ReadSink* s) noexcept override {
    return CALL(ReadView, get)(k, key, s);
  }
  Status multi_get(uint32_t k, View<ByteView> keys, ReadSink* s) noexcept override {
    return CALL(ReadView, multi_get)(k, keys, s);
  }
  Status scan(const ScanOptions& o, ReadSink* s) noexcept override { return CALL(ReadView, scan)(o, s); }
};

struct StoreSpy final : Spy<Store, SpaceReclaimer, BulkLoader> {
  using Spy::Spy;
  Status write(View<WriteOp> batch, Mark mark) noexcept override { return CALL(Store, write)(batch, mark); }
  Status sync(Mark mark) noexcept override { return CALL(Store, sync)(mark); }
  Mark durable_mark() noexcept override { return CALL(Store, durable_mark)(); }
  Status new_read_view(ReadView** out) noexcept override {
    return wrap<ViewSpy>(CALL(Store, new_read_view)(out), out);
  }
  Status compact(uint32_t k, ByteView b, ByteView e) noexcept override {
    return CALL(Store, compact)(k, b, e);
  }
  uint64_t approximate_size() noexcept override { return CALL(Store, approximate_size)(); }
  void statistics(StatisticsSink* sink) noexcept override { CALL(Store, statistics)(sink); }
  Status close() noexcept override { return CALL(Store, close)(); }
  Status reclaim(uint64_t live, uint32_t* more) noexcept override {
    return CALL(SpaceReclaimer, reclaim)(live, more);
  }
  Status load(View<WriteOp> puts) noexcept override { return CALL(BulkLoader, load)(puts); }
  Status finish_load() noexcept override { return CALL(BulkLoader, finish_load)(); }
};

struct EngineSpy final : Spy<plugin::Engine> {
  using Spy::Spy;
  using Engine = plugin::Engine;
  Status open(const OpenInfo& info, StorageEvents* events, Store** out) noexcept override {
    return wrap<StoreSpy>(CALL(Engine, open)(info, events, out), out);
  }
};

// ---- Transports

template <typename Main, typename... Optional>
struct WriterSpy : Spy<Main, Optional...> {
  using Spy<Main, Optional...>::Spy;
  template <typename Interface>
  Interface* as() const {
    return Spy<Main, Optional...>::template as<Interface>();
  }
  void write(View<Buffer> message) noexcept override { CALL(Writer, write)(message); }
  uint64_t queued_bytes() noexcept override { return CALL(Writer, queued_bytes)(); }
  void request(uint64_t messages) noexcept override { CALL(Writer, request)(messages); }
};

struct ServerWriterSpy final : WriterSpy<ServerWriter, LongMessage> {
  using WriterSpy::WriterSpy;
  void headers(View<Header> metadata) noexcept override { CALL(ServerWriter, headers)(metadata); }
  void finish(uint32_t c, ByteView t, View<Header> h) noexcept override {
    CALL(ServerWriter, finish)(c, t, h);
  }
  void begin(uint64_t size) noexcept override { CALL(LongMessage, begin)(size); }
  void piece(View<Buffer> bytes) noexcept override { CALL(LongMessage, piece)(bytes); }
};

struct ClientWriterSpy final : WriterSpy<ClientWriter> {
  using WriterSpy::WriterSpy;
  void half_close() noexcept override { CALL(ClientWriter, half_close)(); }
  void cancel() noexcept override { CALL(ClientWriter, cancel)(); }
};

struct HttpWriterSpy final : WriterSpy<HttpWriter> {
  using WriterSpy::WriterSpy;
  void respond(uint32_t s, View<Header> h, uint64_t n) noexcept override {
    CALL(HttpWriter, respond)(s, h, n);
  }
  void write_part(View<Buffer> bytes) noexcept override { CALL(HttpWriter, write_part)(bytes); }
  void finish() noexcept override { CALL(HttpWriter, finish)(); }
  void abort() noexcept override { CALL(HttpWriter, abort)(); }
  void begin_message(uint64_t size) noexcept override { CALL(HttpWriter, begin_message)(size); }
};

template <typename Main>
struct SessionSpy : Spy<Main> {
  using Spy<Main>::Spy;
  template <typename Interface>
  Interface* as() const {
    return Spy<Main>::template as<Interface>();
  }
  Status on_data(ByteView bytes) noexcept override { return CALL(Session, on_data)(bytes); }
  Status on_writable() noexcept override { return CALL(Session, on_writable)(); }
  Status on_flush() noexcept override { return CALL(Session, on_flush)(); }
  Status on_timer(uint64_t now_ns) noexcept override { return CALL(Session, on_timer)(now_ns); }
  Status on_eof() noexcept override { return CALL(Session, on_eof)(); }
  void on_closed(const Status& why) noexcept override { CALL(Session, on_closed)(why); }
  void drain() noexcept override { CALL(Session, drain)(); }
  uint64_t open_calls() noexcept override { return CALL(Session, open_calls)(); }
};

struct ClientSessionSpy final : SessionSpy<ClientSession> {
  using SessionSpy::SessionSpy;
  Status open_call(const CallInfo& info, StreamReader* reader, ClientWriter** out) noexcept override {
    return wrap<ClientWriterSpy>(CALL(ClientSession, open_call)(info, reader, out), out);
  }
};

struct HandlerSpy final : CallHandler, HttpHandler {
  HandlerSpy(CallHandler* c, HttpHandler* r) : calls(c), requests(r) {}
  void on_call(const CallInfo& info, ServerWriter* writer, StreamReader** out) noexcept override {
    calls->on_call(info, make<ServerWriterSpy>(Ref<ServerWriter>::share(writer)).get(), out);
  }
  void on_request(const HttpRequest& request, HttpWriter* writer, HttpReader** out) noexcept override {
    requests->on_request(request, make<HttpWriterSpy>(Ref<HttpWriter>::share(writer)).get(), out);
  }
  CallHandler* const calls;
  HttpHandler* const requests;
};

struct TransportSpy final : Spy<Transport, HttpTransport, ThreadedTransport> {
  using Spy::Spy;
  Match match(ByteView first, ByteView alpn) noexcept override { return CALL(Transport, match)(first, alpn); }
  ByteView alpn() noexcept override { return CALL(Transport, alpn)(); }
  Status serve(Connection* c, CallHandler* calls, Session** out) noexcept override {
    return wrap<SessionSpy<Session>>(CALL(Transport, serve)(c, &handlers.emplace_back(calls, nullptr), out),
                                     out);
  }
  Status dial(Connection* c, const DialInfo& info, ClientSession** out) noexcept override {
    return wrap<ClientSessionSpy>(CALL(Transport, dial)(c, info, out), out);
  }
  Status serve_http(Connection* c, CallHandler* calls, HttpHandler* requests,
                    Session** out) noexcept override {
    HandlerSpy* const spy = &handlers.emplace_back(calls, requests);
    return wrap<SessionSpy<Session>>(
        CALL(HttpTransport, serve_http)(c, calls != nullptr ? spy : nullptr, spy, out), out);
  }
  Status create_instance(Transport** out) noexcept override {
    return wrap<TransportSpy>(CALL(ThreadedTransport, create_instance)(out), out);
  }
  std::deque<HandlerSpy> handlers;
};

// ---- Auth

struct CertificateSpy final : Spy<ClientCertificate> {
  using Spy::Spy;
  const ClientCertificateInfo& info() noexcept override { return CALL(ClientCertificate, info)(); }
};

struct FilterSpy final : Spy<Filter, FilterEnd, MovableFilter> {
  using Spy::Spy;
  void* query(const char* id) noexcept override {
    if (std::string_view(id) != ClientCertificate::kId) return Spy::query(id);
    if (auto* inner = as<ClientCertificate>())
      certificate = make<CertificateSpy>(Ref<ClientCertificate>::share(inner));
    return certificate.get();
  }
  Ref<ClientCertificate> certificate;
  Status from_wire(ByteView bytes, FilterSink* s) noexcept override {
    return CALL(Filter, from_wire)(bytes, s);
  }
  Status to_wire(View<Buffer> bytes, FilterSink* s) noexcept override {
    return CALL(Filter, to_wire)(bytes, s);
  }
  Status resume(FilterSink* sink) noexcept override { return CALL(Filter, resume)(sink); }
  Status close(FilterSink* sink) noexcept override { return CALL(Filter, close)(sink); }
  bool has_ended() noexcept override { return CALL(FilterEnd, has_ended)(); }
  bool can_move() noexcept override { return CALL(MovableFilter, can_move)(); }
};

struct JobSpy final : Spy<Job> {
  using Spy::Spy;
  void run() noexcept override { CALL(Job, run)(); }
  void done() noexcept override { CALL(Job, done)(); }
};

// The host as a plugin sees it, so that its Jobs can be wrapped.
struct HostSpy final : Counted<HostServices> {
  struct OffloadSpy final : Counted<Offload> {
    Status submit(Job* job) noexcept override {
      return inner->submit(make<JobSpy>(Ref<Job>::share(job)).get());
    }
    Offload* inner = nullptr;
  };
  explicit HostSpy(HostServices* host) : inner(host) { offload->inner = service<Offload>(host); }
  void* query(const char* id) noexcept override {
    return offload->inner != nullptr && std::string_view(id) == Offload::kId ? offload.get()
                                                                             : inner->query(id);
  }
  HostServices* const inner;
  const Ref<OffloadSpy> offload = make<OffloadSpy>();
};

struct ChannelSpy final : Spy<Channel, ChannelFiles, Certificates, ChannelHealth> {
  using Spy::Spy;
  Status secure(const ConnectionInfo& info, Side side, ByteView name, ByteView alpn,
                Filter** out) noexcept override {
    return wrap<FilterSpy>(CALL(Channel, secure)(info, side, name, alpn, out), out);
  }
  Status load(bool check_only) noexcept override { return CALL(ChannelFiles, load)(check_only); }
  uint64_t reload_interval_ns() noexcept override { return CALL(ChannelFiles, reload_interval_ns)(); }
  void reload(bool force) noexcept override { CALL(ChannelFiles, reload)(force); }
  void list(CertificateSink* sink) noexcept override { CALL(Certificates, list)(sink); }
  void add_host(ListenerRole role, ByteView host) noexcept override {
    CALL(ChannelHealth, add_host)(role, host);
  }
  void report(ChannelHealthSink* sink) noexcept override { CALL(ChannelHealth, report)(sink); }
};

struct AuthSpy final : Spy<Object, AuthSetup, Identity, PasswordVerifier, TokenVerifier, TokenIssuer,
                           Authorizer, CallerAuthorizer, CertificateIdentity, AuthReload, AuthStop,
                           AuthCounters, PolicyVersion, ReservedLogins> {
  using Spy::Spy;
  View<ByteView> reserved_logins() noexcept override { return CALL(ReservedLogins, reserved_logins)(); }
  Status reload() noexcept override { return CALL(AuthReload, reload)(); }
  void stop() noexcept override { CALL(AuthStop, stop)(); }
  void counters(CounterSink* sink) noexcept override { CALL(AuthCounters, counters)(sink); }
  uint64_t policy_version() noexcept override { return CALL(PolicyVersion, policy_version)(); }
  Status identify(const ConnectionInfo& c, const ClientCertificateInfo& i,
                  PrincipalSink* s) noexcept override {
    return CALL(CertificateIdentity, identify)(c, i, s);
  }
  Status load() noexcept override { return CALL(AuthSetup, load)(); }
  Status identify(const ConnectionInfo& c, PrincipalSink* s) noexcept override {
    return CALL(Identity, identify)(c, s);
  }
  void verify_password(ByteView name, ByteView password, Completion* c) noexcept override {
    CALL(PasswordVerifier, verify_password)(name, password, c);
  }
  void verify_token(ByteView token, Completion* c) noexcept override {
    CALL(TokenVerifier, verify_token)(token, c);
  }
  void issue_token(const PrincipalInfo& p, TokenCompletion* c) noexcept override {
    CALL(TokenIssuer, issue_token)(p, c);
  }
  Status authorize(const PrincipalInfo& p, ByteView method, View<KeyUse> keys) noexcept override {
    return CALL(Authorizer, authorize)(p, method, keys);
  }
  Status authorize(const CallerInfo& c, ByteView method, View<KeyUse> keys) noexcept override {
    return CALL(CallerAuthorizer, authorize)(c, method, keys);
  }
};

#undef CALL

// ---- Running the checks on them

const Descriptor* spied_on = nullptr;
std::vector<Ref<HostSpy>> host_spies;

template <typename Wrapper, typename Main>
Status create_spy(HostServices* host, View<Option> options, Object** out) noexcept {
  Ref<Object> root;
  Status status = spied_on->create(host_spies.emplace_back(make<HostSpy>(host)).get(), options, root.out());
  if (status.ok()) *out = new Wrapper(Ref<Main>::share(static_cast<Main*>(root.get())));
  return status;
}

void run_checks(const Suite& suite, const Names& names, const std::string& file, CreateFn create,
                Options options = {}) {
  const test::TempDir directory;
  spied_on = &test::load_plugin(file);
  Descriptor spy = *spied_on;
  spy.create = create;
  const Target target{.descriptor = [&] { return &spy; },
                      .capabilities = spy.capabilities,
                      .options = std::move(options),
                      .settings = {{"certificate-uri", "spiffe://planted.test/ann"}},
                      .directory = directory.path()};
  for (const std::string& name : names) {
    const auto check = std::ranges::find(suite.checks, name, &Check::name);
    ASSERT_NE(check, suite.checks.end()) << name;
    check->run(target);
  }
}

// Of the interfaces that are not the host's or the core's to implement.
Names methods_of_plugins() {
  const Names of_the_host = {"File",
                             "NameSink",
                             "Files",
                             "Log",
                             "Clock",
                             "Random",
                             "Offload",
                             "ConfigFolder",
                             "StorageEvents",
                             "ReadSink",
                             "StatisticsSink",
                             "Connection",
                             "StreamReader",
                             "CallHandler",
                             "DialEvents",
                             "CloseLog",
                             "Room",
                             "HttpReader",
                             "HttpHandler",
                             "FilterSink",
                             "PrincipalSink",
                             "Completion",
                             "TokenCompletion",
                             "PasswordBinding",
                             "CertificateSink",
                             "ChannelHealthSink",
                             "HostNameCheck",
                             "VerdictOptions",
                             "WatchExpiry",
                             "CounterSink",
                             "SecretOptions",
                             "UploadBudget",
                             "TotalUploadBudget"};
  Names methods;
  for (const auto& header :
       std::filesystem::directory_iterator(QUORATE_SOURCE_DIR "/core/include/quorate/plugin")) {
    std::string interface;
    for (const std::string& line : test::split_lines(test::read_text(header.path()))) {
      if (line.starts_with("class ")) interface = line.substr(6, line.find(' ', 6) - 6);
      if (interface.starts_with("Simple")) continue;  // These never cross the boundary.
      if (!line.starts_with("  virtual ") || line.starts_with("  virtual ~") ||
          of_the_host.contains(interface))
        continue;
      const std::string head = line.substr(0, line.find('('));
      methods.insert(interface + "::" + head.substr(head.rfind(' ') + 1));
    }
  }
  return methods;
}

TEST(CheckerCoverage, EveryMethodOfTheSdkIsCalled) {
  run_checks(storage_suite(), {"close", "marks", "reclaim", "bulk-load"}, shipped("storage-rocksdb"),
             create_spy<EngineSpy, plugin::Engine>);
  run_checks(transport_suite(), {"match", "sequences", "io-threads"}, shipped("transport-grpc"),
             create_spy<TransportSpy, Transport>);
  run_checks(transport_suite(), {"http-requests"}, shipped("transport-http"),
             create_spy<TransportSpy, Transport>);
  const test::TempDir dir;
  run_checks(auth_suite(), {"channel", "channel-life", "channel-files"}, shipped("auth-tls"),
             create_spy<ChannelSpy, Channel>, {{"peer-auto-tls", "true"}, {"auto-tls-dir", dir.path()}});
  const std::string crt = dir / "crt";
  ASSERT_EQ(
      test::run({{test::find_program("openssl"), "req", "-x509", "-newkey", "ed25519", "-noenc", "-subj",
                  "/CN=m", "-addext", "subjectAltName=DNS:localhost", "-keyout", dir / "key", "-out", crt},
                 {},
                 {}})
          .code,
      0);
  run_checks(auth_suite(), {"channel"}, shipped("auth-tls"), create_spy<ChannelSpy, Channel>,
             {{"cert-file", crt}, {"key-file", dir / "key"}, {"trusted-ca-file", crt}});
  const auto auth = create_spy<AuthSpy, Object>;
  run_checks(auth_suite(),
             {"logins-complete", "issuer", "authorizer", "certificates", "reload", "stop", "counters",
              "policy-version"},
             broken("auth-planted"), auth, {{"frozen-file", crt}});
  run_checks(auth_suite(), {"unknown-users"}, broken("auth-planted"), auth);
  const std::string sample = QUORATE_BINARY_DIR "/tests/plugins/libauth-sound.so";
  run_checks(auth_suite(), {"identity", "authorizer"}, sample, auth, {{"fault", "caller-policy"}});

  const Names methods = methods_of_plugins();
  EXPECT_GT(methods.size(), 60u);
  for (const std::string& method : methods)
    EXPECT_TRUE(seen.contains(method)) << "the checker never calls " << method;
}

TEST(CheckerCoverage, TheListOfDutiesNamesEachCheckAndNoOther) {
  const std::pair<std::string, Suite> suites[] = {
      {"## Storage", storage_suite()}, {"## Transports", transport_suite()}, {"## Auth", auth_suite()}};
  std::map<std::string, Names> listed;  // by heading
  std::string heading;
  for (const std::string& line :
       test::split_lines(test::read_text(QUORATE_SOURCE_DIR "/docs/reference/plugin-duties.md"))) {
    if (line.starts_with("## ")) heading = line;
    if (!line.starts_with("| ")) continue;
    std::istringstream cell(line.substr(line.rfind(" | ")));
    for (std::string text, code; std::getline(std::getline(cell, text, '`'), code, '`');)
      listed[heading].insert(code);
  }
  for (const auto& [section, suite] : suites) {
    Names names;
    for (const Check& check : suite.checks) names.insert(check.name);
    for (const std::string& common : listed["## All plugins"])
      if (names.contains(common)) listed[section].insert(common);
    EXPECT_EQ(listed[section], names) << section;
  }
}

}  // namespace
}  // namespace quorate::check::spies
