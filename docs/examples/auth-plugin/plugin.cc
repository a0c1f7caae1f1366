// auth-file: verifies passwords and tokens against a text file, and maps groups to roles. See README.md.
#include <crypt.h>
#include <openssl/crypto.h>
#include <openssl/evp.h>
#include <quorate/plugin/auth_lifecycle.h>
#include <quorate/plugin/auth_login.h>
#include <quorate/plugin/auth_revocation.h>
#include <quorate/plugin/options.h>

#include <algorithm>
#include <atomic>
#include <filesystem>
#include <map>
#include <memory>
#include <mutex>
#include <set>
#include <sstream>
#include <string>
#include <vector>

namespace {

namespace plugin = quorate::plugin;
using plugin::ByteView;
using plugin::Code;
using plugin::Completion;
using plugin::Status;

constexpr uint64_t kMaxFileBytes = 4u << 20;
constexpr uint64_t kTokenCacheSeconds = 10;  // a removed token works for at most this long

std::string text_of(ByteView bytes) { return {bytes.chars(), bytes.size}; }

// Only commas separate: "Domain Users" and "Domain Admins" must not share a group "Domain".
std::vector<std::string> names_in(const std::string& list) {
  std::istringstream stream(list);
  std::vector<std::string> names;
  for (std::string name; std::getline(stream >> std::ws, name, ',');) {
    name.erase(name.find_last_not_of(" \t\r") + 1);
    if (!name.empty()) names.push_back(name);
  }
  return names;
}

// ---- Options

struct Options {
  std::string file;
  plugin::Secret pepper;
  std::map<std::string, std::vector<std::string>> groups_by_role;
};

// The host may pass any subset of the options, so a missing one is reported by create(). With `host`, the
// table resolves relative paths, and hides the secret from --check-config.
Status parse_options(plugin::View<plugin::Option> given, plugin::HostServices* host, Options* out) {
  return plugin::OptionTable()
      .path("file", &out->file)
      .secret("pepper", &out->pepper)
      .lists("roles", &out->groups_by_role)
      .apply(given, host);
}

// ---- Hashes

bool password_matches(const std::string& password, const std::string& hash) {
  if (password.find('\0') != std::string::npos) return false;  // crypt() stops at a NUL
  const auto scratch = std::make_unique<crypt_data>();
  const char* computed = crypt_rn(password.c_str(), hash.c_str(), scratch.get(), sizeof(crypt_data));
  return computed != nullptr && std::strlen(computed) == hash.size() &&
         CRYPTO_memcmp(computed, hash.data(), hash.size()) == 0;
}

// A token is long and random, so a fast hash without a salt protects it.
std::string sha256_hex(ByteView token) {
  unsigned char digest[32];
  if (EVP_Digest(token.data, token.size, digest, nullptr, EVP_sha256(), nullptr) != 1)
    throw std::runtime_error("OpenSSL cannot compute SHA-256");
  std::string hex;
  for (const unsigned char byte : digest)
    hex.append({"0123456789abcdef"[byte >> 4], "0123456789abcdef"[byte & 15]});
  return hex;
}

// ---- The file

struct Account {
  std::string name, hash;
  std::vector<std::string> groups;
};

struct Accounts {
  std::map<std::string, Account> users;   // by name
  std::map<std::string, Account> tokens;  // by hash
};

// Returns what is wrong, or null. It never quotes the line, which might hold a password.
const char* parse_line(const std::string& line, Accounts* out) {
  std::istringstream stream(line);  // skips spaces, tabs and carriage returns
  std::string kind, groups;
  Account account;
  if (!(stream >> kind) || kind.starts_with('#')) return nullptr;
  if (!(stream >> account.name >> account.hash) || (kind != "user" && kind != "token"))
    return "expected `user NAME HASH GROUPS` or `token NAME HASH GROUPS`";
  std::getline(stream, groups, '#');
  account.groups = names_in(groups);
  if (kind == "user") {
    if (crypt_checksalt(account.hash.c_str()) != CRYPT_SALT_OK)
      return "not a strong password hash; make one with `openssl passwd -6`";
    return out->users.emplace(account.name, account).second ? nullptr : "the user is listed twice";
  }
  for (char& c : account.hash) c = static_cast<char>(std::tolower(static_cast<unsigned char>(c)));
  if (account.hash.size() != 64 || account.hash.find_first_not_of("0123456789abcdef") != std::string::npos)
    return "not a SHA-256 hash; make one with `printf %s TOKEN | sha256sum`";
  return out->tokens.emplace(account.hash, account).second ? nullptr : "the token is listed twice";
}

// Every error is kIo: kNotFound or kInvalid would tell the host that the client's credentials are at fault.
Status read_accounts(plugin::Files* files, const std::string& path, Accounts* out) {
  plugin::Ref<plugin::File> file;
  uint64_t size = 0;
  Status status = files->open(path.c_str(), plugin::kOpenRead, file.out());
  if (status.ok()) status = file->size(&size);
  if (size > kMaxFileBytes) return Status(Code::kIo, path + " is larger than 4 MiB");
  std::string text(size, '\0');
  if (status.ok()) status = file->read_at(0, text.data(), text.size(), &size);
  if (!status.ok()) return Status(Code::kIo, status.text());
  text.resize(size);
  if (text.find('\0') != std::string::npos) return Status(Code::kIo, path + " is not UTF-8; save it as such");
  if (text.starts_with("\xef\xbb\xbf")) text.erase(0, 3);  // a byte order mark

  std::istringstream lines(text);
  size_t number = 1;
  for (std::string line; std::getline(lines, line); ++number)
    if (const char* problem = parse_line(line, out))
      return Status(Code::kIo, path + ":" + std::to_string(number) + ": " + problem);
  return {};
}

// ---- The plugin

// The verifiers run on several of the host's worker threads at once, and may block. They read the file for
// each request, as they would ask a backend.
class FilePlugin final : public plugin::Counted<plugin::Object>,
                         public plugin::AuthSetup,
                         public plugin::AuthReload,
                         public plugin::AuthCounters,
                         public plugin::PasswordVerifier,
                         public plugin::TokenVerifier {
 public:
  FilePlugin(Options options, plugin::Files* files, plugin::Clock* clock)
      : options_(std::move(options)), files_(files), clock_(clock) {
    for (const auto& [role, lists] : options_.groups_by_role)
      for (const std::string& list : lists)
        for (const std::string& group : names_in(list)) roles_by_group_[group].push_back(role);
  }

  void* query(const char* id) noexcept override {
    const std::string_view wanted = id;
    if (wanted == AuthSetup::kId) return static_cast<AuthSetup*>(this);
    if (wanted == AuthReload::kId) return static_cast<AuthReload*>(this);
    if (wanted == AuthCounters::kId) return static_cast<AuthCounters*>(this);
    if (wanted == PasswordVerifier::kId) return static_cast<PasswordVerifier*>(this);
    if (wanted == TokenVerifier::kId) return static_cast<TokenVerifier*>(this);
    return nullptr;
  }

  // A mistake in the file stops the start and --check-config, rather than the first login.
  Status load() noexcept override {
    return plugin::guarded([&] {
      Accounts accounts;
      std::string pepper;
      if (Status s = read_accounts(files_, options_.file, &accounts); !s.ok()) return s;
      if (Status s = options_.pepper.read(files_, &pepper); !s.ok()) return s;
      const std::lock_guard lock(mutex_);
      pepper_ = std::move(pepper);
      return Status();
    });
  }

  // After SIGHUP, beside requests. If it fails, the old secret stays.
  Status reload() noexcept override { return load(); }

  // Runs on the member's loop, so it must not wait for a lock that is held over I/O.
  void counters(plugin::CounterSink* sink) noexcept override {
    constexpr std::string_view kName = "accounts_without_role";
    sink->counter({kName.data(), kName.size()}, accounts_without_role_);
  }

  // kNotFound passes the request to the next plugin. kInvalid refuses it.
  void verify_password(ByteView name, ByteView password, Completion* completion) noexcept override {
    // Without this, a removed user's open watch goes on.
    if (auto* expiry = plugin::watch_expiry(completion)) expiry->set_expires_watches();
    const Status status = plugin::guarded([&] {
      Accounts accounts;
      if (Status s = read_accounts(files_, options_.file, &accounts); !s.ok()) return s;
      const auto user = accounts.users.find(text_of(name));
      if (user == accounts.users.end()) return Status(Code::kNotFound, "no such user");
      if (password.empty() || !password_matches(text_of(password) + pepper(), user->second.hash))
        return Status(Code::kInvalid, "wrong password");
      return accept(user->second, 0, completion);
    });
    if (!status.ok()) completion->reject(status);
  }

  void verify_token(ByteView token, Completion* completion) noexcept override {
    if (auto* verdict = plugin::verdict_options(completion)) {
      verdict->remember_refusal();  // a client that repeats a removed token then causes one read a second
      // Without this, an open watch outlasts its token. A password cannot be checked again, so for a login
      // the same call would end all of its streams at every expiry.
      verdict->set_recheck();
    }
    const Status status = plugin::guarded([&] {
      Accounts accounts;
      if (Status s = read_accounts(files_, options_.file, &accounts); !s.ok()) return s;
      const auto found = accounts.tokens.find(sha256_hex(token));
      if (token.empty() || found == accounts.tokens.end()) return Status(Code::kNotFound, "no such token");
      return accept(found->second, clock_->unix_ns() / 1'000'000'000 + kTokenCacheSeconds, completion);
    });
    if (!status.ok()) completion->reject(status);
  }

 private:
  std::string pepper() const {
    const std::lock_guard lock(mutex_);
    return pepper_;
  }

  // The host takes a principal's groups for the names of roles, `root` included. So pass only mapped ones.
  Status accept(const Account& account, uint64_t expires_unix_s, Completion* completion) {
    std::set<std::string> roles;
    for (const std::string& group : account.groups)
      if (const auto mapped = roles_by_group_.find(group); mapped != roles_by_group_.end())
        roles.insert(mapped->second.begin(), mapped->second.end());
    if (roles.empty()) {
      ++accounts_without_role_;
      return Status(Code::kInvalid, "none of the account's groups is mapped to a role");
    }
    std::vector<ByteView> views;
    views.reserve(roles.size());
    for (const std::string& role : roles) views.emplace_back(role.data(), role.size());
    plugin::PrincipalInfo principal;
    principal.name = {account.name.data(), account.name.size()};
    principal.groups = {views.data(), views.size()};
    principal.expires_unix_s = expires_unix_s;
    completion->accept(principal);  // copies it
    return {};
  }

  const Options options_;
  plugin::Files* const files_;
  plugin::Clock* const clock_;  // for every expiry, so that tests can put it forward
  std::map<std::string, std::vector<std::string>> roles_by_group_;
  std::atomic<uint64_t> accounts_without_role_{0};
  mutable std::mutex mutex_;
  std::string pepper_;  // guarded by mutex_
};

// Must not read files or start threads.
Status create(plugin::HostServices* host, plugin::View<plugin::Option> given, plugin::Object** out) noexcept {
  return plugin::guarded([&] {
    Options options;
    if (Status s = parse_options(given, host, &options); !s.ok()) return s;
    if (options.file.empty()) return Status(Code::kInvalid, "the option file is missing");
    if (options.groups_by_role.empty()) return Status(Code::kInvalid, "the option roles.ROLE is missing");
    for (std::string* path : {&options.file, &options.pepper.path})  // as Files takes them
      if (!path->empty()) *path = std::filesystem::absolute(*path).lexically_normal();
    auto* files = plugin::service<plugin::Files>(host);
    auto* clock = plugin::service<plugin::Clock>(host);
    if (files == nullptr || clock == nullptr)
      return Status(Code::kUnsupported, "the host offers no files or clock");
    *out = new FilePlugin(std::move(options), files, clock);
    return Status();
  });
}

Status check_options(plugin::View<plugin::Option> given) noexcept {
  return plugin::guarded([&] {
    Options options;
    return parse_options(given, nullptr, &options);
  });
}

}  // namespace

// kNeedsAbi11: options may be lists.
QUORATE_PLUGIN(kAuth, "file", "1.0.0", 0, create, check_options, plugin::kNeedsAbi11);
