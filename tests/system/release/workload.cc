#include "system/release/workload.h"

#include <set>
#include <sstream>

#include "system/release/client.h"

namespace quorate::test {
namespace {
namespace api = etcdserverpb;

const std::string kAllKeys(1, '\0');
// Above LMDB's limit for a key, so that the names that begin with it share an entry there.
const std::string kLongName(600, 'n');
// Above RocksDB's min_blob_size.
const std::string kLongValue(5000, 'w');

api::PutRequest put(const std::string& key, const std::string& value, int64_t lease = 0) {
  api::PutRequest request;
  request.set_key(key);
  request.set_value(value);
  request.set_lease(lease);
  return request;
}

std::string text_of(mvccpb::KeyValue kv) {
  const size_t size = kv.value().size();
  if (size <= 100) return kv.ShortDebugString();
  kv.clear_value();  // HashKV covers it
  return kv.ShortDebugString() + " value of " + std::to_string(size) + " bytes";
}

std::string abbreviated(std::string text) {
  replace_all(&text, kLongName, "<long name>");
  replace_all(&text, kLongValue, "<long value>");
  return text;
}

// Tries what the roles of write_users() allow and deny. The deletions find nothing to delete.
std::string describe_access(UnaryCaller& caller, const std::string& token) {
  std::ostringstream out;
  for (const auto& [method, key] : {std::pair{"Range", "key/0"},
                                    {"Range", "large"},
                                    {"Range", "zone"},
                                    {"DeleteRange", "key/absent"},
                                    {"DeleteRange", "txn/absent"}})
    out << "  " << method << " " << key << ": "
        << try_as(token, caller, method, "key: '" + std::string(key) + "'") << "\n";
  return out.str();
}

}  // namespace

// Puts, overwrites, deletions, a transaction and leases. Lease ids are `base` + 1 to 3.
void write_round(const Server& server, int64_t base) {
  const std::string round = std::to_string(base);
  for (int64_t i = 1; i <= 3; ++i) {
    api::LeaseGrantRequest grant;
    grant.set_id(base + i);
    grant.set_ttl(86400 * i);
    call(server, "LeaseGrant", grant);
    if (i != 3) call(server, "Put", put("leased/" + std::to_string(base + i), round, base + i));
  }
  for (int i = 0; i < 8; ++i)
    call(server, "Put", put("key/" + std::to_string(i % 5), std::to_string(base + i)));
  call(server, "Put", put(std::string("\0\xff", 2) + round, ""));
  call(server, "Put", put("large", std::string(70000 + base, 'v')));
  api::TxnRequest txn;
  *txn.add_success()->mutable_request_put() = put("txn/" + round, "a", base + 1);
  *txn.add_success()->mutable_request_put() = put("txn/shared", round);
  api::DeleteRangeRequest* removal = txn.add_success()->mutable_request_delete_range();
  removal->set_key("key/1");
  removal->set_range_end("key/3");
  call(server, "Txn", txn);
  api::LeaseRevokeRequest revoke;
  revoke.set_id(base + 2);
  call(server, "LeaseRevoke", revoke);
}

// Every kind of change to users and roles.
void write_users(const Server& server, int64_t base) {
  const auto send = [&](const char* method, std::string request) {
    replace_all(&request, "#", std::to_string(base));
    call_text(server, method, request);
  };
  for (const char* role : {"name: 'reader#'", "name: 'writer#'", "name: 'deleted#'"}) send("RoleAdd", role);
  send("RoleGrantPermission", "name: 'reader#' perm { permType: READ key: 'key/' range_end: 'key0' }");
  send("RoleGrantPermission", R"(name: 'reader#' perm { permType: READ key: 'z' range_end: '\0' })");
  send("RoleGrantPermission", "name: 'reader#' perm { permType: READ key: 'large' }");
  send("RoleRevokePermission", "role: 'reader#' key: 'large'");
  send("RoleGrantPermission", "name: 'writer#' perm { permType: WRITE key: 'txn/' range_end: 'txn0' }");
  send("RoleGrantPermission", "name: 'writer#' perm { permType: READWRITE key: 'large' }");

  const std::string round = std::to_string(base);
  add_user(server, kLongName + round, "writer" + round);
  add_user(server, "deleted" + round, "reader" + round);
  send("UserAdd", "name: 'certified#' options { no_password: true }");
  send("UserAdd", "name: 'changed#' password: 'former'");
  send("UserChangePassword", "name: 'changed#' password: '" + password_of("changed" + round) + "'");
  send("UserGrantRole", "user: 'changed#' role: 'reader#'");
  send("UserGrantRole", "user: 'changed#' role: 'writer#'");
  send("UserGrantRole", "user: 'changed#' role: 'deleted#'");
  send("UserRevokeRole", "name: 'changed#' role: 'writer#'");
  send("RoleDelete", "role: 'deleted#'");
  send("UserDelete", "name: 'deleted#'");
}

// Every kind of v2 write. The TTL is 285 years.
void write_v2_keys(const Server& server, int64_t base) {
  const std::string round = std::to_string(base);
  const auto send = [&](const char* method, const std::string& path, const std::string& form = "") {
    const std::string response = call_v2(server, "root", method, path, form);
    EXPECT_TRUE(response.starts_with(R"({"action")")) << method << " " << path << ": " << response;
  };
  const std::string directory = "/" + round;
  send("PUT", directory + "/_hidden", "value=h");
  send("PUT", directory + "/empty", "dir=true");
  send("PUT", directory + "/expiring", "value=e&ttl=3600");
  send("PUT", directory + "/expiring", "refresh=true&ttl=9000000000");
  send("PUT", directory + "/swapped", "value=a&prevExist=false");
  send("PUT", directory + "/swapped", "value=b&prevValue=a");
  send("PUT", directory + "/deleted/key", "value=d");
  send("DELETE", directory + "/deleted?recursive=true");
  send("POST", "/queue", "value=" + round);
  send("PUT", "/" + kLongName + round, "value=" + kLongValue);
  send("PUT", "/shared", "value=" + round);
}

// Zeros, which go into an archive as holes, and marks that make a misplaced part change the hash.
void write_huge_value(const Server& server) {
  constexpr size_t kMiB = 1 << 20;
  std::string value(32 * kMiB + 1, '\0');
  for (size_t i = 0; i <= 32; ++i) value[i * kMiB] = static_cast<char>('A' + i);
  call(server, "Put", put("huge", value));
}

// Keys, history, hashes, leases, members and alarms.
std::string describe_store(const Server& server) {
  std::ostringstream out;
  api::RangeRequest range;
  range.set_key(kAllKeys);
  range.set_range_end(kAllKeys);
  const auto now = call<api::RangeResponse>(server, "Range", range);
  const int64_t revision = now.header().revision();
  out << "cluster " << now.header().cluster_id() << " revision " << revision << "\n";
  for (const auto& kv : now.kvs()) out << "key " << text_of(kv) << "\n";
  range.set_revision(kCompacted);
  const auto oldest = call<api::RangeResponse>(server, "Range", range);
  for (const auto& kv : oldest.kvs()) out << "oldest " << text_of(kv) << "\n";
  range.set_revision(kCompacted - 1);
  out << "before that: " << UnaryCaller(server.connect()).call("Range", range).status.error_message() << "\n";

  WatchStream watch(server.connect());
  api::WatchRequest create;
  create.mutable_create_request()->set_key(kAllKeys);
  create.mutable_create_request()->set_range_end(kAllKeys);
  create.mutable_create_request()->set_start_revision(kCompacted + 1);
  watch.send(create);
  api::WatchResponse events;
  for (int64_t seen = 0; seen < revision && watch.next(&events);) {
    for (const auto& event : events.events()) {
      out << mvccpb::Event::EventType_Name(event.type()) << " " << text_of(event.kv()) << "\n";
      seen = event.kv().mod_revision();
    }
  }
  for (int64_t at : {kCompacted + 1, (kCompacted + revision) / 2, revision}) {
    api::HashKVRequest request;
    request.set_revision(at);
    const auto hash = call<api::HashKVResponse>(server, "HashKV", request);
    out << "hash at " << at << ": " << hash.hash() << " compacted " << hash.compact_revision() << "\n";
  }

  std::set<std::string> unordered;
  const auto leases = call<api::LeaseLeasesResponse>(server, "LeaseLeases", api::LeaseLeasesRequest());
  for (const auto& lease : leases.leases()) {
    api::LeaseTimeToLiveRequest request;
    request.set_id(lease.id());
    request.set_keys(true);
    const auto time_to_live = call<api::LeaseTimeToLiveResponse>(server, "LeaseTimeToLive", request);
    const std::string name = "lease " + std::to_string(lease.id()) + " ";
    unordered.insert(name + "granted " + std::to_string(time_to_live.grantedttl()));
    for (const std::string& key : time_to_live.keys()) unordered.insert(name + key);
  }
  const auto members = call<api::MemberListResponse>(server, "MemberList", api::MemberListRequest());
  for (const auto& member : members.members()) unordered.insert("member " + member.ShortDebugString());
  const auto alarms = call<api::AlarmResponse>(server, "Alarm", api::AlarmRequest());
  for (const auto& raised : alarms.alarms()) unordered.insert("alarm " + raised.ShortDebugString());
  for (const std::string& line : unordered) out << line << "\n";
  return out.str();
}

std::string describe_users(const Server& server) {
  std::ostringstream out;
  out << "auth " << call_text(server, "AuthStatus", "") << "\n";
  const auto roles = call<api::AuthRoleListResponse>(server, "RoleList", api::AuthRoleListRequest());
  for (const std::string& role : roles.roles())
    out << "role " << role << " " << call_text(server, "RoleGet", "role: '" + role + "'") << "\n";
  UnaryCaller caller(server.connect());
  out << "anonymous\n" << describe_access(caller, "");
  const auto users = call<api::AuthUserListResponse>(server, "UserList", api::AuthUserListRequest());
  for (const std::string& user : users.users()) {
    out << "user " << user << " " << call_text(server, "UserGet", "name: '" + user + "'") << "\n";
    for (const std::string& password : {std::string("former"), password_of(user)}) {
      const std::string token = log_in(server, user, password);
      out << "  password " << password << (token.empty() ? ": refused\n" : ": accepted\n");
      if (!token.empty()) out << describe_access(caller, token);
    }
  }
  return abbreviated(out.str());
}

// The tree, and the history that watchers get. Of an expiry time only the century is the same in every run.
std::string describe_v2_keys(const Server& server) {
  std::string text = call_v2(server, "root", "GET", "/?recursive=true&sorted=true&quorum=true");
  const std::string index = std::to_string(std::atoi(text.substr(text.rfind(' ') + 1).c_str()));
  text += call_v2(server, "root", "GET", "/[100-300:100]/_hidden");
  text += call_v2(server, "root", "GET", "/?wait=true&recursive=true&waitIndex=[4-" + index + "]");
  text = abbreviated(text);
  constexpr std::string_view kExpiry = R"("expiration":")", kTtl = R"("ttl":)";
  for (size_t at = text.find(kExpiry); at != std::string::npos; at = text.find(kExpiry, at)) {
    at += kExpiry.size() + 2;
    const size_t end = text.find_first_not_of("0123456789", text.find(kTtl, at) + kTtl.size());
    text.replace(at, end - at, "..\"");
  }
  return text;
}

std::string without_ids(const std::string& text) {
  std::string kept;
  for (const std::string& line : split_lines(text.substr(text.find("revision"))))
    if (!line.starts_with("member ")) kept += line + "\n";
  return kept;
}

}  // namespace quorate::test
