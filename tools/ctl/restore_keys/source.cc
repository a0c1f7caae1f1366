#include "tools/ctl/restore_keys/source.h"

#include <algorithm>
#include <cstring>
#include <deque>
#include <filesystem>

#include "backup/database.h"
#include "libs/io/base/machine.h"
#include "libs/io/base/sha256.h"
#include "tools/ctl/terminal.h"
#include "tools/ctl/text.h"

namespace quorate::ctl::restore_keys {
namespace {

bool any_matches(const std::vector<Pattern>& patterns, std::string_view key) {
  return std::ranges::any_of(patterns, [key](const Pattern& pattern) { return pattern.matches(key); });
}

// They cover all matching keys, and do not overlap.
std::vector<client::KeyRange> ranges_of(std::vector<Pattern> patterns) {
  std::ranges::sort(patterns, {}, [](const Pattern& p) { return std::pair(p.prefix(), p.is_one_key()); });
  std::vector<client::KeyRange> ranges;
  const Pattern* last = nullptr;
  for (const Pattern& pattern : patterns) {
    if (last != nullptr && (last->is_one_key() ? pattern.prefix() == last->prefix()
                                               : pattern.prefix().starts_with(last->prefix())))
      continue;
    last = &pattern;
    ranges.push_back(pattern.is_one_key() ? client::KeyRange(pattern.prefix())
                                          : client::KeyRange::prefix(pattern.prefix()));
  }
  return ranges;
}

plugin::Status check_hash(const backup::Database& database) {
  if (!database.has_digest())
    return {plugin::Code::kCorruption,
            "it has no SHA-256, so it may be cut off; copy it again. If it is an etcd's member/snap/db, "
            "which has none, use --skip-hash-check"};
  ProgressBar bar("Checking the file", ProgressBar::Unit::kBytes);
  std::string digest;
  const plugin::Status status = database.compute_digest(
      *host::new_sha256(), [&](uint64_t done) { bar.set(done, database.size()); }, &digest);
  return status.ok() ? database.check_digest(digest) : status;
}

// For each version in the file, whether it is the last one of a matching key. Keys can be long, so their
// hashes stand for them.
plugin::Status find_last_versions(const backup::Database& database, const std::vector<Pattern>& patterns,
                                  std::vector<bool>* is_last) {
  const ProgressBar bar("Finding the keys");
  using Hash = std::array<uint64_t, 2>;
  std::deque<std::pair<Hash, size_t>> versions;
  plugin::Status status = database.for_each_version([&](const mvcc::KeyValueView& kv, bool) {
    if (any_matches(patterns, kv.key)) {
      const std::unique_ptr<Sha256> sha256 = host::new_sha256();
      sha256->add(kv.key);
      std::memcpy(versions.emplace_back(Hash(), is_last->size()).first.data(), sha256->finish().data(),
                  sizeof(Hash));
    }
    is_last->push_back(false);
  });
  std::ranges::sort(versions);
  for (size_t i = 0; i < versions.size(); ++i)
    (*is_last)[versions[i].second] = i + 1 == versions.size() || versions[i + 1].first != versions[i].first;
  return status;
}

}  // namespace

void read_history(const Cluster& cluster, int64_t revision, const std::vector<Pattern>& patterns,
                  const Visit& visit, bool shows_progress) {
  constexpr int64_t kPageBytes = 4 << 20, kMaxPageKeys = 1000;
  for (const client::KeyRange& range : ranges_of(patterns)) {
    std::optional<ProgressBar> bar;
    if (shows_progress) bar.emplace("Reading");
    pb::RangeRequest request;
    request.set_key(range.key);
    request.set_range_end(range.end);
    request.set_revision(revision);
    request.set_limit(8);
    for (uint64_t done = 0;;) {
      pb::RangeResponse page = cluster.range(request);
      if (page.kvs().empty()) break;
      if (bar) bar->set(done, done + page.count());
      done += page.kvs_size();
      request.set_key(page.kvs().rbegin()->key() + '\0');
      const int64_t fitting = page.kvs_size() * kPageBytes / static_cast<int64_t>(page.ByteSizeLong());
      request.set_limit(std::clamp<int64_t>(fitting, 1, std::min(2 * request.limit(), kMaxPageKeys)));
      for (KeyValue& kv : *page.mutable_kvs()) {
        if (any_matches(patterns, kv.key())) visit(std::move(kv));
      }
      if (!page.more()) break;
    }
  }
}

int64_t read_file(const std::string& path, bool checks_hash, const std::vector<Pattern>& patterns,
                  const Visit& visit) {
  const auto require = [&](const plugin::Status& status) {
    if (!status.ok()) throw Failure(kError, "cannot read " + go_quote(path) + ": " + status.text());
  };
  if (std::filesystem::is_directory(path))
    require({plugin::Code::kInvalid,
             "it is a directory. First make a snapshot file: with `quoratectl backup restore` "
             "from a continuous backup, or with `snapshot save --data-dir` from a member"});
  backup::Database database;
  require(database.open(host::machine().files,
                        std::filesystem::weakly_canonical(std::filesystem::absolute(path))));
  if (checks_hash) require(check_hash(database));
  std::vector<bool> is_last;
  require(find_last_versions(database, patterns, &is_last));
  ProgressBar bar("Reading");
  size_t done = 0;
  require(database.for_each_version([&](const mvcc::KeyValueView& version, bool is_tombstone) {
    bar.set(done, is_last.size());
    if (!is_last.at(done++) || is_tombstone) return;
    KeyValue kv;
    kv.set_key(std::string(version.key));
    kv.set_value(std::string(version.value));
    kv.set_mod_revision(version.mod);
    kv.set_lease(version.lease);
    visit(std::move(kv));
  }));
  return database.summary().revision;
}

}  // namespace quorate::ctl::restore_keys
