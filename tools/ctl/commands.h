// The v3 commands. Each returns its exit code or throws Failure.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "tools/ctl/command.h"

namespace quorate::ctl {

// etcdctl's exit codes.
enum ExitCode {
  kError = 1,
  kBadConnection = 2,
  kInvalidInput = 3,
  kUnsupported = 4,
  kInterrupted = 5,
  kBadArguments = 128,
};

// As a range's end: all keys from the first on.
inline constexpr std::string_view kNoEnd{"\0", 1};

// ---- commands.cc

const Program& v3_program();
// What `version` prints. Under the name etcdctl or etcdutl, that tool's lines come first: scripts read them.
std::string version_text(std::string_view api);
// For the lines that `txn` or `watch -i` reads: some commands without the global flags.
Program line_program(const std::vector<std::string_view>& names);

// The index of `word` among `names`. If it is none of them, throws a Failure that says what `what` may be.
size_t choose(std::string_view what, std::string_view word, const std::vector<std::string>& names,
              int exit_code = kUnsupported);
// Throws if both switches are set.
void forbid_both(const Arguments& arguments, std::string_view one, std::string_view other);
int64_t parse_lease(std::string_view text);
std::string format_lease(int64_t id);

// ---- kv_commands.cc
int get(const Arguments& arguments);
int put(const Arguments& arguments);
int del(const Arguments& arguments);
int txn(const Arguments& arguments);
int compaction(const Arguments& arguments);
int lease_grant(const Arguments& arguments);
int lease_revoke(const Arguments& arguments);
int lease_timetolive(const Arguments& arguments);
int lease_list(const Arguments& arguments);
int lease_keep_alive(const Arguments& arguments);

// ---- watch_commands.cc
int watch(const Arguments& arguments);
int lock(const Arguments& arguments);
int elect(const Arguments& arguments);
int make_mirror(const Arguments& arguments);

// ---- admin_commands.cc
int member_add(const Arguments& arguments);
int member_remove(const Arguments& arguments);
int member_update(const Arguments& arguments);
int member_promote(const Arguments& arguments);
int member_replace(const Arguments& arguments);
int member_list(const Arguments& arguments);
int endpoint_health(const Arguments& arguments);
int endpoint_status(const Arguments& arguments);
int endpoint_hashkv(const Arguments& arguments);
int alarm_list(const Arguments& arguments);
int alarm_disarm(const Arguments& arguments);
int defrag(const Arguments& arguments);
int move_leader(const Arguments& arguments);
int downgrade(const Arguments& arguments);
int auth_enable(const Arguments& arguments);
int auth_disable(const Arguments& arguments);
int auth_status(const Arguments& arguments);
int user_add(const Arguments& arguments);
int user_delete(const Arguments& arguments);
int user_get(const Arguments& arguments);
int user_list(const Arguments& arguments);
int user_passwd(const Arguments& arguments);
int user_grant_role(const Arguments& arguments);
int user_revoke_role(const Arguments& arguments);
int role_add(const Arguments& arguments);
int role_delete(const Arguments& arguments);
int role_get(const Arguments& arguments);
int role_list(const Arguments& arguments);
int role_grant_permission(const Arguments& arguments);
int role_revoke_permission(const Arguments& arguments);

// ---- snapshot_commands.cc
int snapshot_save(const Arguments& arguments);
int hashkv(const Arguments& arguments);
int defrag_offline(const Arguments& arguments);
int snapshot_status(const Arguments& arguments);
int snapshot_restore(const Arguments& arguments);

// ---- check_commands.cc
int check_perf(const Arguments& arguments);
int check_datascale(const Arguments& arguments);

}  // namespace quorate::ctl
