#include "system/release/client.h"

#include <google/protobuf/text_format.h>
#include <grpcpp/support/client_interceptor.h>

namespace quorate::test {
namespace {
namespace api = etcdserverpb;
namespace hooks = grpc::experimental;

class TokenAdder final : public hooks::Interceptor {
 public:
  explicit TokenAdder(std::string token) : token_(std::move(token)) {}

  void Intercept(hooks::InterceptorBatchMethods* methods) override {
    if (methods->QueryInterceptionHookPoint(hooks::InterceptionHookPoints::PRE_SEND_INITIAL_METADATA)) {
      auto* metadata = methods->GetSendInitialMetadata();
      if (!token_.empty() && !metadata->contains("token")) metadata->emplace("token", token_);
    }
    methods->Proceed();
  }

 private:
  const std::string token_;
};

class DefaultToken final : public hooks::ClientInterceptorFactoryInterface {
 public:
  // gRPC requires this before the process's first call.
  DefaultToken() { hooks::RegisterGlobalClientInterceptorFactory(this); }

  void set(std::string token) {
    const std::lock_guard lock(mutex_);
    token_ = std::move(token);
  }

  hooks::Interceptor* CreateClientInterceptor(hooks::ClientRpcInfo*) override {
    const std::lock_guard lock(mutex_);
    return new TokenAdder(token_);
  }

 private:
  std::mutex mutex_;
  std::string token_;
} default_token;

UnaryCaller::Answer send_text(UnaryCaller& caller, const std::string& method, const std::string& text,
                              const std::multimap<std::string, std::string>& metadata) {
  const auto request = caller.request_of(method);
  EXPECT_TRUE(google::protobuf::TextFormat::ParseFromString(text, request.get())) << text;
  return caller.call(method, *request, metadata);
}

}  // namespace

void set_default_token(std::string token) { default_token.set(std::move(token)); }

std::string call_text(const Server& server, const std::string& method, const std::string& request) {
  UnaryCaller caller(server.connect());
  const auto result = send_text(caller, method, request, {});
  EXPECT_TRUE(result.status.ok()) << method << " " << request << ": " << result.status.error_message();
  google::protobuf::Message* response = result.message.get();
  response->GetReflection()->ClearField(response, response->GetDescriptor()->FindFieldByName("header"));
  return response->ShortDebugString();
}

std::string try_as(const std::string& token, const Server& server, const std::string& method,
                   const std::string& request) {
  UnaryCaller caller(server.connect());
  return try_as(token, caller, method, request);
}

std::string try_as(const std::string& token, UnaryCaller& caller, const std::string& method,
                   const std::string& request) {
  const grpc::Status status = send_text(caller, method, request, {{"token", token}}).status;
  return status.ok() ? "ok" : status.error_message();
}

// bcrypt takes at most 72 bytes.
std::string password_of(const std::string& user) { return "pw-" + user.substr(0, 60); }

void add_user(const Server& server, const std::string& user, const std::string& role) {
  call_text(server, "UserAdd", "name: '" + user + "' password: '" + password_of(user) + "'");
  call_text(server, "UserGrantRole", "user: '" + user + "' role: '" + role + "'");
}

void enable_auth(const Server& server) {
  add_user(server, "root", "root");
  call_text(server, "AuthEnable", "");
  log_in_as_root(server);
}

std::string log_in(const Server& server, const std::string& user, const std::string& password) {
  api::AuthenticateRequest request;
  request.set_name(user);
  request.set_password(password);
  const auto result = UnaryCaller(server.connect()).call("Authenticate", request, {{"token", ""}});
  return static_cast<const api::AuthenticateResponse&>(*result.message).token();
}

void log_in_as_root(const Server& server) {
  const std::string token = log_in(server, "root", password_of("root"));
  EXPECT_NE(token, "") << "root cannot log in:\n" << server.log();
  set_default_token(token);
}

std::string call_v2(const Server& server, const std::string& user, const std::string& method,
                    const std::string& path, const std::string& form) {
  std::vector<std::string> argv = {find_program("curl"), "-sS", "--noproxy", "*", "-X", method};
  argv.insert(argv.end(), {"-w", "%{http_code} %header{x-etcd-index}\n"});
  if (!user.empty()) argv.insert(argv.end(), {"-u", user + ":" + password_of(user)});
  if (!form.empty()) argv.insert(argv.end(), {"-d", form});
  argv.push_back(server.client_url() + "/v2/keys" + path);
  const Ended ended = run({argv, {}, {}});
  EXPECT_EQ(ended.code, 0) << "curl " << argv.back() << ": " << ended.err;
  return ended.out;
}

}  // namespace quorate::test
