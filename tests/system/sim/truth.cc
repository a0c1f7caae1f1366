#include "truth.h"

#include <algorithm>

namespace quorate::sim {

namespace {

template <typename T>
bool compare(Comparison::Result result, const T& a, const T& b) {
  switch (result) {
    case Comparison::kEqual:
      return a == b;
    case Comparison::kGreater:
      return a > b;
    case Comparison::kLess:
      return a < b;
    case Comparison::kNotEqual:
      return a != b;
  }
  return false;
}

}  // namespace

std::string Truth::add(int64_t revision, const std::vector<Event>& events) {
  if (revision != last_ + 1)
    return "revision " + std::to_string(revision) + " follows " + std::to_string(last_);
  for (const Event& e : events) {
    const KeyValue* before = find(e.kv.key, revision);
    if (e.deleted) {
      if (before == nullptr) return "a delete of a key that is not there: " + to_string(e);
    } else {
      const int64_t create = before == nullptr ? revision : before->create;
      const int64_t version = before == nullptr ? 1 : before->version + 1;
      if (e.kv.mod != revision || e.kv.create != create || e.kv.version != version)
        return "a put that does not follow from the state before: " + to_string(e);
    }
    auto& versions = keys_[e.kv.key];
    std::optional<KeyValue> now;
    if (!e.deleted) now = e.kv;
    if (!versions.empty() && versions.back().revision == revision) {
      versions.back().kv = std::move(now);
    } else {
      versions.push_back({revision, std::move(now)});
    }
  }
  last_ = revision;
  return "";
}

const KeyValue* Truth::find(const std::string& key, int64_t revision) const {
  auto at = keys_.find(key);
  if (at == keys_.end()) return nullptr;
  const auto& versions = at->second;
  auto next = std::upper_bound(versions.begin(), versions.end(), revision,
                               [](int64_t r, const Version& v) { return r < v.revision; });
  if (next == versions.begin() || !std::prev(next)->kv) return nullptr;
  return &*std::prev(next)->kv;
}

std::vector<const KeyValue*> Truth::range(const std::string& key, const std::string& end,
                                          int64_t revision) const {
  std::vector<const KeyValue*> found;
  for (auto at = keys_.lower_bound(key); at != keys_.end() && in_range(at->first, key, end); ++at) {
    if (const KeyValue* kv = find(at->first, revision)) found.push_back(kv);
  }
  return found;
}

std::vector<KeyValue> Truth::visible(const Op& op, int64_t revision, const Overlay& overlay) const {
  std::map<std::string, KeyValue> all;
  for (const KeyValue* kv : range(op.key, op.end, revision)) all[kv->key] = *kv;
  for (const auto& [key, kv] : overlay) {
    if (!in_range(key, op.key, op.end)) continue;
    if (kv) {
      all[key] = *kv;
    } else {
      all.erase(key);
    }
  }
  std::vector<KeyValue> out;
  for (auto& [key, kv] : all) out.push_back(std::move(kv));
  return out;
}

bool Truth::holds(const Comparison& c, int64_t revision) const {
  const KeyValue* found = find(c.key, revision);
  const KeyValue kv = found == nullptr ? KeyValue() : *found;
  switch (c.target) {
    case Comparison::kVersion:
      return compare(c.result, kv.version, c.number);
    case Comparison::kCreate:
      return compare(c.result, kv.create, c.number);
    case Comparison::kMod:
      return compare(c.result, kv.mod, c.number);
    case Comparison::kLease:
      return compare(c.result, kv.lease, c.number);
    case Comparison::kValue:
      return found != nullptr && compare(c.result, kv.value, c.value);  // an absent key has no value
  }
  return false;
}

Truth::Executed Truth::execute(const Request& request, int64_t revision) const {
  Executed out;
  out.answer.succeeded =
      std::all_of(request.comparisons.begin(), request.comparisons.end(),
                  [&](const Comparison& comparison) { return holds(comparison, revision); });
  Overlay overlay;
  for (const Op& op : out.answer.succeeded ? request.success : request.failure) {
    OpAnswer answer;
    std::vector<KeyValue> found = visible(op, revision, overlay);
    switch (op.kind) {
      case Op::kPut: {
        KeyValue kv{op.key, op.value, revision + 1, revision + 1, 1, op.lease};
        if (!found.empty()) {
          kv.create = found[0].create;
          kv.version = found[0].version + 1;
          if (op.previous) answer.kvs = found;
        }
        out.events.push_back({false, kv, {}});
        overlay[op.key] = std::move(kv);
        break;
      }
      case Op::kDelete:
        answer.count = static_cast<int64_t>(found.size());
        for (const KeyValue& kv : found) {
          out.events.push_back({true, {kv.key, "", 0, revision + 1, 0, 0}, {}});
          overlay[kv.key] = std::nullopt;
        }
        if (op.previous) answer.kvs = std::move(found);
        break;
      case Op::kRange:
        answer.count = static_cast<int64_t>(found.size());
        if (op.count_only) break;
        answer.more = op.limit != 0 && answer.count > op.limit;
        if (answer.more) found.resize(static_cast<size_t>(op.limit));
        answer.kvs = std::move(found);
        break;
    }
    out.answer.ops.push_back(std::move(answer));
  }
  return out;
}

}  // namespace quorate::sim
