// auth-ldap: logins by a bind at an LDAP directory. See README.md.
#include <algorithm>
#include <condition_variable>
#include <deque>
#include <thread>

#include "directory.h"
#include "login_cache.h"
#include "quorate/plugin/auth_login.h"
#include "quorate/plugin/auth_revocation.h"

namespace quorate::ldap {
namespace {

using plugin::ByteView;
using plugin::Code;
using plugin::Completion;
using plugin::Ref;
using plugin::Status;

constexpr size_t kMaxPasswordBytes = 1024;
constexpr size_t kMaxThreads = 64;

// A login on its way to the directory.
struct Login {
  ~Login() { OPENSSL_cleanse(password.data(), password.size()); }
  std::string name, password;
  Ref<Completion> completion;
};

// The principal's name is the DN. Unlike the name as typed, it has one spelling, and in the audit log it
// cannot be mistaken for a user of the cluster.
void accept(const User& user, Completion* completion) {
  std::vector<ByteView> roles;
  roles.reserve(user.roles.size());
  for (const std::string& role : user.roles) roles.emplace_back(role.data(), role.size());
  plugin::PrincipalInfo info;
  info.name = {user.dn.data(), user.dn.size()};
  info.groups = {roles.data(), roles.size()};
  completion->accept(info);
}

Status check_form(std::string_view name, std::string_view password) {
  if (name.empty() || name.size() > plugin::kMaxNameBytes ||
      std::any_of(name.begin(), name.end(), [](char c) { return static_cast<uint8_t>(c) < ' '; }))
    return Status(Code::kNotFound, "the name is empty, too long or has a control character");
  // A server written in C may ignore what follows a NUL, and so see an empty password.
  if (password.empty() || password.size() > kMaxPasswordBytes ||
      password.find('\0') != std::string_view::npos)
    return Status(Code::kInvalid, "the password is empty, too long or has a NUL byte");
  return {};
}

class LdapPlugin final : public plugin::Counted<plugin::Object>,
                         public plugin::AuthSetup,
                         public plugin::PasswordVerifier {
 public:
  LdapPlugin(const Options& options, plugin::Files* files, plugin::Clock* clock, plugin::Log* log)
      : clock_(clock),
        rechecks_streams_(options.rechecks_streams),
        cache_ns_(options.cache_seconds * 1'000'000'000),
        directory_(options, files, log) {}

  void* query(const char* id) noexcept override {
    const std::string_view wanted = id;
    if (wanted == AuthSetup::kId) return static_cast<AuthSetup*>(this);
    if (wanted == PasswordVerifier::kId) return static_cast<PasswordVerifier*>(this);
    return nullptr;
  }

  Status load() noexcept override {
    return plugin::guarded([this] { return directory_.load(); });
  }

  void verify_password(ByteView name, ByteView password, Completion* completion) noexcept override {
    const Status status = plugin::guarded([&] {
      if (Status s = check_form({name.chars(), name.size}, {password.chars(), password.size}); !s.ok())
        return s;
      plugin::WatchExpiry* expiry = plugin::watch_expiry(completion);
      if (!rechecks_streams_.has_value() && expiry != nullptr) expiry->set_expires_watches();
      plugin::VerdictOptions* verdict = plugin::verdict_options(completion);
      if (rechecks_streams_.value_or(false) && verdict != nullptr) verdict->set_recheck();
      auto login = std::make_unique<Login>();
      login->name.assign(name.chars(), name.size);
      login->password.assign(password.chars(), password.size);
      login->completion = Ref<Completion>::share(completion);
      const std::optional<User> cached = cache_.find(login->name, login->password, clock_->monotonic_ns());
      if (!cached) return submit(std::move(login));
      accept(*cached, completion);
      return Status();
    });
    if (!status.ok()) completion->reject(status);
  }

 private:
  // Each login gets a thread to itself, so that the host's workers stay free to respond from the cache while
  // the directory hangs. Threads are reused, because GnuTLS keeps memory for every thread that has used it.
  Status submit(std::unique_ptr<Login> login) {
    const std::lock_guard lock(mutex_);
    if (unfinished_ >= kMaxThreads)
      return Status(Code::kRetryable, "too many logins are waiting for the directory");
    if (unfinished_ == threads_.size())
      threads_.emplace_back([this](const std::stop_token& stop) { run_logins(stop); });
    queue_.push_back(std::move(login));
    ++unfinished_;
    wake_.notify_one();
    return {};
  }

  void run_logins(const std::stop_token& stop) {
    std::unique_lock lock(mutex_);
    while (wake_.wait(lock, stop, [this] { return !queue_.empty(); })) {
      std::unique_ptr<Login> login = std::move(queue_.front());
      queue_.pop_front();
      lock.unlock();
      const Status status = plugin::guarded([&] { return ask_directory(*login); });
      if (!status.ok()) login->completion->reject(status);
      login.reset();
      lock.lock();
      --unfinished_;
    }
  }

  Status ask_directory(const Login& login) {
    const uint64_t asked_ns = clock_->monotonic_ns();
    User user;
    if (Status s = directory_.log_in(login.name, login.password, &user); !s.ok()) return s;
    if (cache_ns_ != 0) cache_.insert(login.name, login.password, user, asked_ns, asked_ns + cache_ns_);
    accept(user, login.completion.get());
    return {};
  }

  plugin::Clock* const clock_;
  const std::optional<bool> rechecks_streams_;
  const uint64_t cache_ns_;
  Directory directory_;
  LoginCache cache_;
  std::mutex mutex_;  // guards what follows
  std::condition_variable_any wake_;
  std::deque<std::unique_ptr<Login>> queue_;
  size_t unfinished_ = 0;              // logins that are queued or running
  std::vector<std::jthread> threads_;  // last: destroying it waits for the threads, which use the rest
};

Status create(plugin::HostServices* host, plugin::View<plugin::Option> given, plugin::Object** out) noexcept {
  return plugin::guarded([&] {
    Options options;
    if (Status s = parse_options(given, host, &options); !s.ok()) return s;
    if (Status s = check_complete(options); !s.ok()) return s;
    auto* files = plugin::service<plugin::Files>(host);
    auto* clock = plugin::service<plugin::Clock>(host);
    auto* log = plugin::service<plugin::Log>(host);
    if (files == nullptr || clock == nullptr || log == nullptr)
      return Status(Code::kUnsupported, "the host offers no files, clock or log");
    *out = new LdapPlugin(options, files, clock, log);
    return Status();
  });
}

Status check(plugin::View<plugin::Option> given) noexcept {
  return plugin::guarded([&] {
    Options options;
    return parse_options(given, nullptr, &options);
  });
}

}  // namespace
}  // namespace quorate::ldap

QUORATE_PLUGIN(kAuth, "ldap", "1.0.0", quorate::plugin::kCapOwnsThreads, quorate::ldap::create,
               quorate::ldap::check, quorate::plugin::kNeedsAbi11);
