#include "server/root_setup.h"

#include <utility>

#include "quorate/plugin/base64.h"
#include "server/disk/open_rules.h"
#include "server/rpc/admin.h"
#include "telemetry/log.h"
#include "wire/codec.h"

namespace quorate::server {
namespace {

template <typename Request>
std::string encode_change(auth::Change change, const Request& request) {
  return static_cast<char>(change) + wire::encode_to_string(request);
}

}  // namespace

plugin::Status save_root_setup(const MemberEnv& env, bool is_founder) {
  FileSystem& files = *env.runtime.files;
  const std::string path = env.data_dir.path(kRootSetupFile);
  const std::string& hash = env.options.root_password_hash;
  if (is_founder && !hash.empty() && env.options.standby.urls.empty()) {
    return replace_file(files, path, [&](const std::string&, File& file) {
      return file.write_at(0, {hash.data(), hash.size()});
    });
  }
  if (plugin::FileStat stat; files.stat(path.c_str(), &stat).code() == plugin::Code::kNotFound) return {};
  if (plugin::Status s = files.remove(path.c_str()); !s.ok()) return s;
  return files.sync_dir(env.data_dir.member_directory().c_str());
}

plugin::Status load_root_setup(const MemberEnv& env, MemberStatus& status) {
  const std::string path = env.data_dir.path(kRootSetupFile);
  std::string hash;
  const plugin::Status read = read_file(*env.runtime.files, path, auth::kMaxNameBytes, &hash);
  if (!read.ok()) return read.code() == plugin::Code::kNotFound ? plugin::Status() : read;
  if (!env.options.root_password_hash.empty()) hash = env.options.root_password_hash;
  if (hash.empty())
    return {plugin::Code::kCorruption, path + " is empty; set ETCD_ROOT_PASSWORD again for this start"};
  status.begin_root_setup(std::move(hash));
  return {};
}

bool is_root_password_unused(const MemberEnv& env, const MemberStatus& status, const auth::AuthStore& auth) {
  return !env.options.root_password_hash.empty() && !status.is_root_setup_pending() && !auth.enabled() &&
         !status.is_auth_replay_pending();
}

bool is_root_password_late(const MemberEnv& env, const MemberStatus& status, const ReplicatedState& state) {
  if (!is_root_password_unused(env, status, state.auth) || !status.is_state_good() ||
      state.auth.revision() != 1 || state.standby.role != StandbyRole::kNone)
    return false;
  const Membership& members = state.membership;
  // Only a founder's ID follows from its flags.
  return (members.members().size() == 1 && members.removed().empty()) ||
         founding_members(env.options).self == members.self;
}

void RootSetup::start() {
  if (std::exchange(has_started_, true)) return;
  if (is_pending()) return step();
  if (!parts_.env.options.root_password_hash.empty() && parts_.state.auth.enabled())
    log_info(parts_.env.runtime.log,
             "authentication is enabled; ETCD_ROOT_PASSWORD does not change the password of an existing "
             "cluster");
  warn_if_open();
}

// All founders propose the same steps. Each step succeeds once, and the state determines which is next.
void RootSetup::step() {
  if (parts_.status.is_halted()) return;
  if (!hooks_.is_caught_up() || !parts_.status.is_state_good()) return step_later();
  const std::optional<std::string> change = next_change();
  if (!change) return finish();
  // Without an identity, so that it is refused if it arrives after authentication was enabled.
  const auto error = parts_.proposals->propose(encode_entry(EntryKind::kAuthChange, *change),
                                               [this](Outcome&) { step_later(); });
  if (!error) return;
  if (std::exchange(last_error_, error->text) != error->text)
    log_warn(parts_.env.runtime.log, "cannot enable authentication yet", {{"error", error->text}});
  step_later();
}

void RootSetup::step_later() {
  constexpr uint64_t kPauseNs = 10'000'000;
  if (parts_.status.is_halted()) return;
  timer_ = parts_.env.runtime.executor->at(parts_.env.now_ns() + kPauseNs, [this] {
    timer_ = 0;
    step();
  });
}

// None: the set-up is complete, or the cluster is not a new one.
std::optional<std::string> RootSetup::next_change() const {
  const auth::AuthStore& state = parts_.state.auth;
  const bool is_empty = parts_.state.store().revision() == 1 && parts_.state.lessor.size() == 0 &&
                        !parts_.state.v2.was_written() && parts_.state.standby.role == StandbyRole::kNone;
  if (state.enabled() || !is_empty) return std::nullopt;
  const auth::User* root = state.find_user(auth::kRoot);
  const bool has_role = state.roles().contains(auth::kRoot);
  const bool is_granted = root != nullptr && !root->roles.empty();
  // Every change raises the revision, so any other change shows here, such as `auth disable`.
  const uint64_t steps = (root != nullptr ? 1 : 0) + (has_role ? 1 : 0) + (is_granted ? 1 : 0);
  if (state.revision() != 1 + steps) return std::nullopt;

  if (root == nullptr) {
    std::string hash;
    plugin::append_base64(parts_.status.pending_root_hash(), &hash);
    return encode_change(auth::Change::kUserAdd,
                         api::AuthUserAddRequest{.name = auth::kRoot, .hashedPassword = hash});
  }
  if (!has_role) return encode_change(auth::Change::kRoleAdd, api::AuthRoleAddRequest{.name = auth::kRoot});
  if (!is_granted) {
    return encode_change(auth::Change::kUserGrantRole,
                         api::AuthUserGrantRoleRequest{.user = auth::kRoot, .role = auth::kRoot});
  }
  return encode_change(auth::Change::kEnable, api::AuthEnableRequest());
}

void RootSetup::finish() {
  parts_.status.end_root_setup();
  // If the file survives, the next start finds nothing left to do.
  parts_.env.runtime.executor->offload(
      Lane::kBulk,
      [files = parts_.env.runtime.files, path = parts_.env.data_dir.path(kRootSetupFile)] {
        (void)files->remove(path.c_str());
      },
      [] {});
  if (parts_.state.auth.enabled())
    log_info(parts_.env.runtime.log, "the new cluster has the user root, and authentication is enabled");
  warn_if_open();
  hooks_.on_done();
}

void RootSetup::warn_if_open() const {
  if (!is_root_password_unused(parts_.env, parts_.status, parts_.state.auth)) return;
  log_warn(parts_.env.runtime.log,
           "authentication is off although ETCD_ROOT_PASSWORD is set, because that applies only to a new, "
           "empty cluster",
           {{"action", parts_.state.standby.is_standby()
                           ? "enable authentication on the source, or unset the variable"
                           : "run `quoratectl user add root` and `quoratectl auth enable`, or unset the "
                             "variable"}});
}

void RootSetup::close() { parts_.env.runtime.executor->cancel(std::exchange(timer_, 0)); }

}  // namespace quorate::server
