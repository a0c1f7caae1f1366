#include "v2/watchers.h"

#include <algorithm>
#include <utility>

#include "v2/request.h"

namespace quorate::v2 {
namespace {

bool is_below(std::string_view path, std::string_view directory) {
  return path.size() > directory.size() && path.starts_with(directory) &&
         (directory == "/" || path[directory.size()] == '/');
}

}  // namespace

void Watchers::add(Watcher* watcher, const std::string& path, bool recursive, uint64_t since) {
  watcher->place_ = by_path_.emplace(path, watcher);
  watcher->since_ = since;
  watcher->recursive_ = recursive;
  watcher->is_added_ = true;
}

void Watchers::remove(Watcher* watcher) {
  if (std::exchange(watcher->is_added_, false)) by_path_.erase(watcher->place_);
}

// As in etcd, the history does not hide hidden nodes, and does not know what a removed directory held.
std::vector<uint64_t> Watchers::replay(std::string_view path, bool recursive, uint64_t since) const {
  std::vector<uint64_t> indexes;
  for (auto at = std::ranges::lower_bound(history_, since, {}, &Event::index); at != history_.end(); ++at) {
    if (at->path == path || (recursive && is_below(at->path, path)) ||
        (at->removes_directory && is_below(path, at->path)))
      indexes.push_back(at->index);
  }
  return indexes;
}

const Event* Watchers::find(uint64_t index) const {
  const auto at = std::ranges::lower_bound(history_, index, {}, &Event::index);
  return at != history_.end() && at->index == index ? &*at : nullptr;
}

void Watchers::publish(Event event, const std::function<bool(std::string_view)>& exists) {
  history_bytes_ += event.json.size();
  const Event& kept = history_.emplace_back(std::move(event));
  std::vector<Watcher*> concerned;
  // From the node upwards, and not beyond a hidden one.
  for (std::string_view path = kept.path; !by_path_.empty();) {
    for (auto [at, end] = by_path_.equal_range(path); at != end; ++at)
      if (at->second->recursive_ || path.size() == kept.path.size()) concerned.push_back(at->second);
    const size_t slash = path.rfind('/');
    if (path == "/" || path[slash + 1] == '_') break;
    path = path.substr(0, std::max<size_t>(slash, 1));
  }
  if (kept.removes_directory) {
    const std::string prefix = child_prefix(kept.path);
    for (auto at = by_path_.lower_bound(prefix); at != by_path_.end() && at->first.starts_with(prefix); ++at)
      if (exists(at->first)) concerned.push_back(at->second);
  }
  for (Watcher* watcher : concerned)
    if (kept.index >= watcher->since_) watcher->on_event(kept);
}

void Watchers::advance(uint64_t index) {
  if (index >= kHistoryIndexes) oldest_ = std::max(oldest_, index - kHistoryIndexes + 1);
  while (!history_.empty() && (history_.front().index < oldest_ || history_bytes_ > kHistoryBytes)) {
    oldest_ = std::max(oldest_, history_.front().index + 1);
    history_bytes_ -= history_.front().json.size();
    history_.pop_front();
  }
}

void Watchers::reset(uint64_t oldest) {
  history_.clear();
  history_bytes_ = 0;
  oldest_ = oldest;
  while (!by_path_.empty()) {
    Watcher* watcher = by_path_.begin()->second;
    remove(watcher);
    watcher->on_reset();
  }
}

}  // namespace quorate::v2
