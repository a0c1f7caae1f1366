#include "v2/store.h"

#include <algorithm>

#include "base/numbers.h"
#include "wire/reader.h"
#include "wire/writer.h"

namespace quorate::v2 {
namespace {

constexpr std::string_view kIndexRecord = "v2/index";   // the index, and the oldest one of the history
constexpr std::string_view kEventRecord = "v2/recent";  // + "/" + index; sorts after kIndexRecord
enum NodeField : uint32_t { kCreated = 1, kModified, kExpires, kIsDirectory, kValue };
enum EventField : uint32_t { kPath = 1, kRemovesDirectory, kJson };

std::string_view last_segment(std::string_view path) { return path.substr(path.rfind('/') + 1); }

// ---- JSON

// In seconds, rounded up. Negative if the expiry is overdue.
int64_t ttl_of(const Node& node, uint64_t now_ns) {
  constexpr auto kSecond = static_cast<int64_t>(kSecondNs);
  const auto left = static_cast<int64_t>(node.expires_ns - now_ns);
  return left / kSecond + (left % kSecond > 0 ? 1 : 0);
}

void append_indexes(uint64_t modified, uint64_t created, std::string* out) {
  out->append(",\"modifiedIndex\":").append(std::to_string(modified));
  out->append(",\"createdIndex\":").append(std::to_string(created));
}

// Appends the node with `levels` of its descendants; stops early beyond Store::kMaxListingBytes. The root's
// path is empty here. `path` is the same again on return.
void append_node(std::string* path, const Node& node, size_t levels, uint64_t now_ns, std::string* out) {
  *out += '{';
  if (!path->empty()) {
    append_string(*path, &out->append("\"key\":"));
    *out += ',';
  }
  *out += node.is_directory ? "\"dir\":true" : "\"value\":";
  if (!node.is_directory) append_string(node.value, out);
  if (node.expires_ns != 0) {
    append_time(node.expires_ns, &out->append(",\"expiration\":"));
    if (const int64_t ttl = ttl_of(node, now_ns); ttl != 0)
      out->append(",\"ttl\":").append(std::to_string(ttl));
  }
  bool has_children = false;
  for (const auto& [name, child] : node.children) {
    if (levels == 0 || out->size() > Store::kMaxListingBytes) break;
    if (name.starts_with('_')) continue;
    *out += std::exchange(has_children, true) ? "," : ",\"nodes\":[";
    const size_t size = path->size();
    append_node(&path->append("/").append(name), *child, levels - 1, now_ns, out);
    path->resize(size);
  }
  if (has_children) *out += ']';
  if (!path->empty()) append_indexes(node.modified, node.created, out);
  *out += '}';
}

// A node in an event, with its TTL as of the entry's time.
std::string node_json(std::string path, const Node& node, uint64_t time_ns) {
  std::string json;
  append_node(&path, node, 0, time_ns, &json);
  return json;
}

plugin::Buffer event_json(std::string_view action, std::string_view node, std::string_view previous) {
  std::string json = "{\"action\":\"";
  json.append(action).append("\"");
  if (!node.empty()) json.append(",\"node\":").append(node);
  if (!previous.empty()) json.append(",\"prevNode\":").append(previous);
  return to_buffer(json.append("}\n"));
}

// ---- Rules

uint64_t expiry_of(const Request& request) {
  return request.has_ttl ? request.time_ns + request.ttl_seconds * kSecondNs : 0;
}

// What differs from the request's conditions; empty if they hold.
std::string mismatch(const Request& request, const Node& node) {
  std::string cause;
  if (!request.previous_value.empty() && request.previous_value != node.value)
    cause.append("[").append(request.previous_value).append(" != ").append(node.value).append("]");
  if (request.index != 0 && request.index != node.modified) {
    cause.append(cause.empty() ? "[" : " [").append(std::to_string(request.index));
    cause.append(" != ").append(std::to_string(node.modified)).append("]");
  }
  return cause;
}

bool decode_node(std::string_view record, Node* out) {
  wire::FieldReader fields(record);
  while (fields.next()) {
    if (fields.is_bytes() && fields.number() == kValue) out->value = fields.bytes();
    if (!fields.is_varint()) continue;
    if (fields.number() == kCreated) out->created = fields.varint();
    if (fields.number() == kModified) out->modified = fields.varint();
    if (fields.number() == kExpires) out->expires_ns = fields.varint();
    if (fields.number() == kIsDirectory) out->is_directory = fields.varint() != 0;
  }
  return fields.ok() && out->created != 0 && out->created <= out->modified;
}

// ---- The stored history

// The indexes that the history covers, inclusive. A refresh has an index but no event.
struct Window {
  uint64_t oldest, newest;
};

std::string event_key(uint64_t index) { return ordered_child(kEventRecord, index); }

// Makes the records match the history again. Called once per entry, so that an entry that expires many large
// values writes only the events that the history keeps. All members must write the same records, so the
// history's limits and the JSON of events are part of the log's format.
void save_history(const Watchers& watchers, Window before, Window now, const Store::WriteRecord& write) {
  for (uint64_t index = before.oldest; index < now.oldest && index <= before.newest; ++index)
    write(event_key(index), "");
  for (uint64_t index = std::max(now.oldest, before.newest + 1); index <= now.newest; ++index) {
    const Event* event = watchers.find(index);
    if (event == nullptr) continue;
    wire::Writer record(event->path.size() + event->json.size() + 32);
    record.bytes_field(kPath, event->path);
    record.varint_field(kRemovesDirectory, event->removes_directory ? 1 : 0);
    record.bytes_field(kJson, {event->json.chars(), event->json.size()});
    write(event_key(index), record.view());
  }
}

bool decode_event(std::string_view key, std::string_view record, Event* out) {
  wire::FieldReader fields(record);
  while (fields.next()) {
    if (fields.is_bytes() && fields.number() == kPath) out->path = fields.bytes();
    if (fields.is_bytes() && fields.number() == kJson) out->json = to_buffer(fields.bytes());
    if (fields.is_varint() && fields.number() == kRemovesDirectory)
      out->removes_directory = fields.varint() != 0;
  }
  return fields.ok() && is_valid_path(out->path) && out->json.size() != 0 &&
         parse_number(last_segment(key), &out->index) && key == event_key(out->index);
}

}  // namespace

// ---- Reads

Store::Found Store::find(std::string_view path) {
  Found found{.node = &root_, .above = &root_};
  for (size_t at = 0; at + 1 < path.size() && found.node != nullptr;) {
    const size_t end = std::min(path.find('/', at + 1), path.size());
    const auto child = found.node->children.find(path.substr(at + 1, end - at - 1));
    found = {child == found.node->children.end() ? nullptr : child->second.get(), found.node, at};
    at = end;
  }
  return found;
}

Response Store::not_found(std::string_view path, const Found& found) const {
  if (!found.above->is_directory) return error(ErrorCode::kNotADirectory, path.substr(0, found.above_size));
  return error(ErrorCode::kKeyNotFound, path.substr(0, path.find('/', found.above_size + 1)));
}

bool Store::may_be_lock(std::string_view path) const {
  const Node* node = const_cast<Store*>(this)->find(path).node;  // find() changes nothing
  return node == nullptr || (!node->is_directory && node->expires_ns != 0);
}

bool Store::is_directory(std::string_view path) {
  const Node* node = find(path).node;
  return node != nullptr && node->is_directory;
}

Response Store::get(const Request& request, uint64_t now_ns) {
  const Found found = find(request.path);
  Counters::Results& results = counters_.of(Action::kGet);
  ++(found.node != nullptr ? results.succeeded : results.failed);
  if (found.node == nullptr) return not_found(request.path, found);
  std::string path = found.node == &root_ ? "" : request.path;
  std::string json = "{\"action\":\"get\",\"node\":";
  append_node(&path, *found.node, request.recursive ? kMaxDepth : 1, now_ns, &json);
  if (json.size() > kMaxListingBytes) {
    return error(ErrorCode::kInvalidField, "the listing is larger than " +
                                               std::to_string(kMaxListingBytes >> 20) +
                                               " MiB; read the directory's children one by one");
  }
  return {.index = index_, .body = to_buffer(json.append("}\n"))};
}

// ---- Changes

Response Store::apply(const Request& request, const WriteRecord& write) {
  const Window before{watchers_.oldest(), index_};
  Response response;
  if (request.action == Action::kAppend) {
    response = create(request, ordered_child(request.path, index_ + 1), write);
  } else if (request.path == "/") {
    response = request.action == Action::kCompareAndDelete ? error(ErrorCode::kNotAFile, "")
                                                           : error(ErrorCode::kRootIsReadOnly, "/");
  } else if (request.action == Action::kSet || request.action == Action::kCreate) {
    response = create(request, request.path, write);
  } else {
    response = change(request, write);
  }
  save_history(watchers_, before, {watchers_.oldest(), index_}, write);
  Counters::Results& results = counters_.of(request.action);
  ++(response.ok() ? results.succeeded : results.failed);
  return response;
}

// Creates a node and its missing ancestors. A set replaces a file.
Response Store::create(const Request& request, const std::string& path, const WriteRecord& write) {
  const Found found = find(path);
  const bool replaces = request.action == Action::kSet;
  if (found.node == nullptr && (!found.above->is_directory || (replaces && request.refresh)))
    return not_found(path, found);
  if (found.node != nullptr && !replaces) return error(ErrorCode::kKeyExists, path);
  if (found.node != nullptr && found.node->is_directory) return error(ErrorCode::kNotAFile, path);

  const uint64_t index = index_ + 1;
  auto node = std::make_unique<Node>(Node{{}, index, index, expiry_of(request), request.directory, {}});
  if (!request.directory)
    node->value = found.node != nullptr && request.refresh ? found.node->value : request.value;
  std::string previous;
  if (found.node != nullptr) {
    previous = node_json(path, *found.node, request.time_ns);
    unaccount(path, *found.node);
  }
  Node* parent = found.above;
  for (size_t end = path.find('/', found.above_size + 1); end != std::string::npos;
       end = path.find('/', end + 1)) {
    const std::string_view ancestor = std::string_view(path).substr(0, end);
    auto& child = parent->children[std::string(last_segment(ancestor))];
    child = std::make_unique<Node>(Node{{}, index, index, 0, true, {}});
    parent = child.get();
    save(ancestor, *parent, write);
  }
  auto& child = parent->children[std::string(last_segment(path))];
  child = std::move(node);
  return commit_write(request, path, *child, previous, write);
}

// Updates or deletes a node that must exist.
Response Store::change(const Request& request, const WriteRecord& write) {
  const Found found = find(request.path);
  if (found.node == nullptr) return not_found(request.path, found);
  const Node& node = *found.node;
  const bool takes_directory =
      request.action == Action::kUpdate
          ? request.value.empty()
          : request.action == Action::kDelete && (request.directory || request.recursive);
  if (node.is_directory && !takes_directory) return error(ErrorCode::kNotAFile, request.path);
  if (const std::string cause = mismatch(request, node); !cause.empty())
    return error(ErrorCode::kCompareFailed, cause);
  if (!request.deletes()) return update(request, found.node, write);
  if (!node.children.empty() && !request.recursive) return error(ErrorCode::kDirectoryNotEmpty, request.path);
  return remove(name_of(request.action), request.path, request.time_ns, write);
}

Response Store::update(const Request& request, Node* node, const WriteRecord& write) {
  const std::string previous = node_json(request.path, *node, request.time_ns);
  unaccount(request.path, *node);
  if (!request.refresh) node->value = request.value;
  if (!node->is_directory)
    node->modified = index_ + 1;  // as in etcd, only the event shows it for a directory
  node->expires_ns = expiry_of(request);
  return commit_write(request, request.path, *node, previous, write);
}

Response Store::commit_write(const Request& request, const std::string& path, const Node& node,
                             std::string_view previous, const WriteRecord& write) {
  save(path, node, write);
  const std::string_view action = name_of(request.action);
  const Node shown{node.value, node.created, index_ + 1, node.expires_ns, node.is_directory, {}};
  plugin::Buffer json = event_json(action, node_json(path, shown, request.time_ns), previous);
  if (!request.refresh || previous.empty()) watchers_.publish({index_ + 1, path, false, json}, nullptr);
  commit(write);
  if (request.omits_nodes) json = event_json(action, "", "");
  return {.status = previous.empty() ? 201u : 200u, .index = index_, .body = std::move(json)};
}

// REQUIRES: the node exists, and is not the root.
Response Store::remove(std::string_view action, const std::string& path, uint64_t time_ns,
                       const WriteRecord& write) {
  const Found found = find(path);
  const Node& node = *found.node;
  std::string removed = "{\"key\":";
  append_string(path, &removed);
  if (node.is_directory) removed += ",\"dir\":true";
  append_indexes(index_ + 1, node.created, &removed);
  plugin::Buffer json = event_json(action, removed.append("}"), node_json(path, node, time_ns));
  watchers_.publish({index_ + 1, path, node.is_directory, json},
                    [this](std::string_view below) { return find(below).node != nullptr; });
  std::string key = std::string(kNodeRecord).append(path);
  erase_records(&key, node, write);
  found.above->children.erase(std::string(last_segment(path)));
  commit(write);
  return {.index = index_, .body = std::move(json)};
}

void Store::expire(uint64_t time_ns, const WriteRecord& write) {
  const Window before{watchers_.oldest(), index_};
  for (size_t count = 0; count < kMaxExpired && has_expired(time_ns); ++count) {
    // A copy, since the removal frees the element.
    const auto [expires_ns, path] = *expiring_.begin();
    remove("expire", path, expires_ns, write);  // its event shows no TTL
    ++counters_.expired;
  }
  save_history(watchers_, before, {watchers_.oldest(), index_}, write);
}

void Store::commit(const WriteRecord& write) {
  watchers_.advance(++index_);
  write(kIndexRecord, std::to_string(index_) + " " + std::to_string(watchers_.oldest()));
}

// ---- Records

void Store::account(std::string_view path, const Node& node) {
  ++nodes_;
  bytes_ += kNodeBytes + path.size() + node.value.size();
  if (node.expires_ns != 0) expiring_.emplace(node.expires_ns, path);
}

void Store::unaccount(std::string_view path, const Node& node) {
  --nodes_;
  bytes_ -= kNodeBytes + path.size() + node.value.size();
  if (node.expires_ns != 0) expiring_.erase({node.expires_ns, std::string(path)});
}

void Store::save(std::string_view path, const Node& node, const WriteRecord& write) {
  account(path, node);
  wire::Writer record(node.value.size() + 64);
  record.varint_field(kCreated, node.created);
  record.varint_field(kModified, node.modified);
  record.varint_field(kExpires, node.expires_ns);
  record.varint_field(kIsDirectory, node.is_directory ? 1 : 0);
  record.bytes_field(kValue, node.value);
  write(std::string(kNodeRecord).append(path), record.view());
}

// `key` is that of the node's record, and is the same again on return.
void Store::erase_records(std::string* key, const Node& node, const WriteRecord& write) {
  unaccount(std::string_view(*key).substr(kNodeRecord.size()), node);
  write(*key, "");
  const size_t size = key->size();
  for (const auto& [name, child] : node.children) {
    erase_records(&key->append("/").append(name), *child, write);
    key->resize(size);
  }
}

void Store::clear() {
  root_.children.clear();
  expiring_.clear();
  index_ = kInitialIndex;
  nodes_ = bytes_ = 0;
  watchers_.reset(1);
}

bool Store::restore(std::string_view key, std::string_view value) {
  if (key == kIndexRecord) {
    const size_t space = value.find(' ');
    uint64_t oldest = 0;
    if (space == value.npos || !parse_number(value.substr(0, space), &index_) ||
        !parse_number(value.substr(space + 1), &oldest))
      return false;
    watchers_.reset(oldest);
    return index_ > kInitialIndex && oldest <= index_ + 1 && index_ + 1 - oldest <= Watchers::kHistoryIndexes;
  }
  if (key.starts_with(kEventRecord)) {
    Event event;
    if (!decode_event(key, value, &event) || event.index < watchers_.oldest() || event.index > index_)
      return false;
    watchers_.publish(std::move(event), [](std::string_view) { return false; });  // nobody watches yet
    return true;
  }
  if (!key.starts_with(kNodeRecord)) return false;
  const std::string_view path = key.substr(kNodeRecord.size());
  auto node = std::make_unique<Node>();
  if (!is_valid_path(path) || !decode_node(value, node.get()) || node->modified > index_) return false;
  const Found found = find(path);
  if (found.node != nullptr || !found.above->is_directory || found.above_size != path.rfind('/'))
    return false;
  account(path, *node);
  found.above->children.emplace(last_segment(path), std::move(node));
  return true;
}

}  // namespace quorate::v2
