#include "system/bystander/client.h"

#include <algorithm>
#include <cstring>

#include "support/cluster/rounds.h"
#include "support/dice.h"

namespace quorate::test::bystander {

void require(bool condition, const std::string& failure) {
  if (!condition) throw std::runtime_error(failure);
}

std::string field(const std::string& name, const std::string& value) { return name + ": '" + value + "' "; }

std::string field(const std::string& name, int64_t value) {
  return name + ": " + std::to_string(value) + " ";
}

std::string prefix_fields(const std::string& prefix) {
  std::string end = prefix;
  ++end.back();
  return field("key", prefix) + field("range_end", end);
}

std::string numbered(const std::string& prefix, int64_t number) {
  return prefix + std::to_string(100'000'000 + number).substr(1);
}

std::string random_value(size_t bytes, uint64_t number) {
  static const std::string pool = [] {
    std::string random(4 << 20, '\0');
    Dice dice(seed());
    for (size_t at = 0; at < random.size(); at += sizeof(uint64_t)) {
      const uint64_t word = dice.next();
      std::memcpy(&random[at], &word, sizeof word);
    }
    return random;
  }();
  return pool.substr(Dice(number).below(pool.size() - bytes), bytes);
}

CallContext::CallContext(const Client& client) : on_stop_(client.stop, [this] { TryCancel(); }) {
  // Only for calls that prepare a run: during the run, a hung call is detected sooner.
  set_deadline(std::chrono::system_clock::now() + std::chrono::minutes(10));
  if (!client.token.empty()) AddMetadata("token", client.token);
}

int64_t Client::put(const std::string& key, const std::string& value, int64_t lease) const {
  pb::PutRequest request;
  request.set_key(key);
  request.set_value(value);
  request.set_lease(lease);
  return call(&Kv::Put, request).header().revision();
}

int64_t Client::fill(const std::string& prefix, int keys, size_t value_bytes, int64_t lease) const {
  const int batch = std::clamp<int>(1'000'000 / value_bytes, 1, 1000);
  int64_t revision = 0;
  for (int first = 0; first < keys; first += batch) {
    pb::TxnRequest txn;
    for (int i = first; i < std::min(keys, first + batch); ++i) {
      pb::PutRequest& request = *txn.add_success()->mutable_request_put();
      request.set_key(numbered(prefix, i));
      request.set_value(random_value(value_bytes, i));
      request.set_lease(lease);
    }
    revision = call(&Kv::Txn, txn).header().revision();
  }
  return revision;
}

int64_t Client::count(const std::string& prefix) const {
  return call(&Kv::Range, prefix_fields(prefix) + "count_only: true").count();
}

pb::ResponseHeader Client::header() const { return call(&Kv::Range, field("key", "absent")).header(); }

int64_t Client::grant(int64_t ttl_seconds) const {
  return call(&Lease::LeaseGrant, field("TTL", ttl_seconds)).id();
}

void Client::add_user(const std::string& user) const {
  call(&Auth::UserAdd, field("name", user) + field("password", user));
}

void Client::add_role(const std::string& role, const std::string& prefix) const {
  call(&Auth::RoleAdd, field("name", role));
  call(&Auth::RoleGrantPermission,
       field("name", role) + "perm { permType: READWRITE " + prefix_fields(prefix) + "}");
}

void Client::grant_role(const std::string& user, const std::string& role) const {
  call(&Auth::UserGrantRole, field("user", user) + field("role", role));
}

Client Client::logged_in(const std::string& user) const {
  Client client{channel, "", stop};
  client.token = client.call(&Auth::Authenticate, field("name", user) + field("password", user)).token();
  return client;
}

}  // namespace quorate::test::bystander
