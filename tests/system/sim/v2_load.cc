#include "v2_load.h"

#include <algorithm>
#include <map>
#include <set>

#include "auth/identity.h"
#include "history.h"
#include "server/rpc/own_call.h"
#include "server/server.h"
#include "v2/response.h"

namespace quorate::sim {
namespace {

using v2::Action;

constexpr const char* kPaths[] = {"/a", "/dir/b", "/dir/deep/c"};
// Its expiry is a write that no client sees, so only its end is checked.
constexpr char kExpiring[] = "/expiring";

// What follows `name` in the JSON, up to the next quote or comma. Our values need no escapes.
std::string after(std::string_view json, std::string_view name) {
  const size_t at = json.find(name);
  if (at == std::string_view::npos) return "";
  json.remove_prefix(at + name.size());
  return std::string(json.substr(0, json.find_first_of("\",")));
}

std::string describe(const V2Record& r) {
  return std::string(v2::name_of(r.request.action)) + " of " + r.request.path + " at index " +
         std::to_string(r.index);
}

// `records`: those of one key.
std::string check_key(const std::vector<const V2Record*>& records) {
  std::map<uint64_t, const V2Record*> writes;      // the acknowledged ones, by index
  std::map<std::string, const V2Record*> writers;  // by value
  std::map<std::string, uint64_t> index_of_value;  // as it was seen
  uint64_t first_unknown_delete = UINT64_MAX;      // its floor
  for (const V2Record* r : records) {
    if (r->wrote) writes[r->index] = r;
    if (!r->request.value.empty()) writers[r->request.value] = r;
    if (r->wrote && !r->request.deletes()) index_of_value[r->request.value] = r->index;
    if (!r->has_response && r->request.deletes())
      first_unknown_delete = std::min(first_unknown_delete, r->floor);
  }
  for (const V2Record* r : records) {
    if (!r->has_response || r->compare_failed) continue;
    const uint64_t position = r->wrote ? r->index - 1 : r->index;
    const auto next = writes.upper_bound(position);
    const V2Record* last = next == writes.begin() ? nullptr : std::prev(next)->second;
    if (!r->saw) {
      const bool may_be_absent =
          last == nullptr || last->request.deletes() || first_unknown_delete < position;
      if (!may_be_absent) return describe(*r) + " misses the " + describe(*last);
      continue;
    }
    const auto writer = writers.find(r->saw->value);
    if (writer == writers.end() || (writer->second->has_response && !writer->second->wrote))
      return describe(*r) + " saw a value that nobody wrote";
    if (index_of_value.try_emplace(r->saw->value, r->saw->modified).first->second != r->saw->modified)
      return describe(*r) + " saw a value that was written twice";
    if (r->saw->modified > position) return describe(*r) + " saw a later value";
    if (last != nullptr && last->index > r->saw->modified)
      return describe(*r) + " misses the " + describe(*last);
    if (r->wrote && !r->request.previous_value.empty() && r->request.previous_value != r->saw->value)
      return describe(*r) + " succeeded although its compare was false";
  }
  return "";
}

}  // namespace

std::string check_v2(const std::vector<V2Record>& history) {
  std::set<uint64_t> indexes;
  std::map<std::string, std::vector<const V2Record*>> by_key;
  for (const V2Record& r : history) {
    if (r.has_response && r.index < r.floor + (r.wrote ? 1 : 0))
      return describe(r) + " began after index " + std::to_string(r.floor) + " was returned";
    if (r.wrote && !indexes.insert(r.index).second) return describe(r) + " has the index of another write";
    if (r.request.path != kExpiring) by_key[r.request.path].push_back(&r);
  }
  for (const auto& [path, records] : by_key) {
    if (std::string found = check_key(records); !found.empty()) return found;
  }
  return "";
}

V2Load::V2Load(test::ClusterRig* rig, uint64_t seed) : rig_(rig), dice_(seed ^ 0x76326c6f6164) {}

void V2Load::start() {
  if (dice_.chance(333'000)) act_soon();
}

void V2Load::act_soon() {
  test::Machine& machine = rig_->client_machine();
  machine.at(machine.now() + dice_.below(400 * kMillisecond), [this, alive = alive_] {
    if (!*alive || stopped_) return;
    constexpr Action kActions[] = {Action::kGet,    Action::kGet,    Action::kSet,
                                   Action::kSet,    Action::kCreate, Action::kCompareAndSwap,
                                   Action::kUpdate, Action::kDelete, Action::kCompareAndDelete};
    const size_t key = dice_.below(std::size(kPaths));
    v2::Request request{.action = kActions[dice_.below(std::size(kActions))], .path = kPaths[key]};
    request.quorum = request.action == Action::kGet;
    if (!request.quorum && !request.deletes()) request.value = "v" + std::to_string(history.size());
    if (request.action == Action::kCompareAndSwap || request.action == Action::kCompareAndDelete)
      request.previous_value = last_value_[key].empty() ? "none" : last_value_[key];
    if (dice_.chance(50'000))
      request = {.action = Action::kSet, .path = kExpiring, .ttl_seconds = 1, .has_ttl = true};
    send(dice_.below(rig_->size()), request);
    act_soon();
  });
}

// The v2 API has no gRPC methods: the call starts on the member's loop, as a proxied one does.
void V2Load::send(size_t member, const v2::Request& request) {
  test::ClusterRig::Member& m = rig_->member(member);
  if (!m.joined() || !m.serving) return;
  const size_t number = history.size();
  history.push_back({.request = request, .floor = highest_index_});
  m.machine->post([this, &m, request, number, alive = alive_] {
    if (!*alive || !m.joined() || !m.serving) return;
    server::Caller caller(server::Caller::Origin::kProxied);
    if (m.auth->connections_are) {
      caller.identity = std::make_shared<const auth::Identity>(
          auth::Identity{.principal = *m.auth->connections_are, .method = "plugin"});
    }
    server::OwnCall::start(static_cast<server::Server&>(*m.node).context(), std::move(caller),
                           request.quorum ? api::MethodId::kV2Read : api::MethodId::kV2Write,
                           v2::to_buffer(v2::encode(request)),
                           {[this, number, alive](const plugin::Buffer& message) {
                              if (*alive) on_response(number, message);
                            },
                            [](const api::RpcError&) {}},
                           {});
  });
}

void V2Load::on_response(size_t number, const plugin::Buffer& message) {
  V2Record& r = history[number];
  v2::Response response;
  if (!v2::decode(message, &response)) throw std::runtime_error("an undecodable v2 response");
  const std::string_view json(response.body.chars(), response.body.size());
  r.has_response = true;
  r.index = response.index;
  r.wrote = response.ok() && !r.request.quorum;
  r.compare_failed = response.status == 412;
  const size_t node = json.find(r.request.quorum ? "\"node\":" : "\"prevNode\":");
  if (response.ok() && node != std::string_view::npos) {
    r.saw = {after(json.substr(node), "\"value\":\""),
             std::stoull(after(json.substr(node), "\"modifiedIndex\":"))};
  }
  highest_index_ = std::max(highest_index_, r.index);
  for (size_t key = 0; key < std::size(kPaths); ++key) {
    if (r.request.path == kPaths[key] && response.ok())
      last_value_[key] = r.wrote ? r.request.value : r.saw->value;
  }
  ++counts[r.wrote ? "v2: wrote" : r.compare_failed ? "v2: compare failed" : "v2: read"];
}

void V2Load::read_all() {
  first_final_read_ = history.size();
  for (size_t member = 0; first_final_read_ != 0 && member < rig_->size(); ++member) {
    for (const char* path : kPaths) send(member, {.path = path, .quorum = true});
    send(member, {.path = kExpiring, .quorum = true});
  }
}

bool V2Load::has_read_all() const {
  return std::all_of(history.begin() + static_cast<ptrdiff_t>(first_final_read_), history.end(),
                     [](const V2Record& r) { return r.has_response; });
}

std::string V2Load::verdict(bool clocks_were_right) const {
  for (size_t i = first_final_read_; clocks_were_right && i < history.size(); ++i) {
    if (history[i].request.path == kExpiring && history[i].saw) return "v2: a key has outlived its TTL";
  }
  const std::string found = check_v2(history);
  return found.empty() ? found : "v2: " + found;
}

}  // namespace quorate::sim
