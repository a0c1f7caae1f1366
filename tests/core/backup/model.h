// A cluster and a store in memory, for the real agent on a virtual clock.
#pragma once

#include "backup/database.h"
#include "quorate/plugin/bytes.h"
#include "tools/ctl/archive/agent.h"

namespace quorate::ctl::archive::model {

inline int64_t ttl_of(int64_t lease) { return 1000 + lease; }

struct Cluster {
  uint64_t id = 0;
  bool is_up = true, gives_snapshots = true;
  int starts = 0;  // each one ends the watches
  int64_t revision = 1, compacted = 0;
  uint64_t auth_revision = 1;
  std::map<std::string, std::pair<int64_t, backup::Event>> keys{};  // with the revision of the last put
  std::vector<std::pair<backup::Event, int64_t>> history{{}, {}};   // by revision, with the number of keys

  void change(backup::Event event) {
    const auto old = keys.find(event.key);
    if (event.is_delete && old == keys.end()) return;
    ++revision;
    if (event.is_delete) {
      keys.erase(old);
    } else {
      event.create_revision = old == keys.end() ? revision : old->second.second.create_revision;
      event.version = old == keys.end() ? 1 : old->second.second.version + 1;
      keys[event.key] = {revision, event};
    }
    history.emplace_back(event, keys.size());
  }

  // The live records, by key.
  std::map<std::string, std::string> records() const {
    std::map<std::string, std::string> all;
    for (const auto& [key, entry] : keys) {
      const auto& [mod, event] = entry;
      const mvcc::KeyValueView kv{key, event.value, event.create_revision, mod, event.version, event.lease};
      std::string& bytes = all[key].assign(mvcc::encoded_size(kv), 0);
      mvcc::encode(kv, reinterpret_cast<uint8_t*>(bytes.data()));
    }
    return all;
  }
};

class MemorySource final : public Source {
 public:
  MemorySource(const Cluster& cluster, const AgentClock& clock) : cluster_(cluster), clock_(clock) {}

  std::string check_access() const override { return {}; }
  Head head(bool) const override { return {up().id, up().revision}; }
  std::optional<int64_t> count_keys(int64_t revision) const override {
    if (revision < up().compacted || revision > up().revision) return std::nullopt;
    return up().history[revision].second;
  }
  int64_t compacted(int64_t) const override { return up().compacted; }
  backup::AuthVersion auth_version() const override { return {up().auth_revision}; }
  // A lease ends with its key.
  std::vector<int64_t> leases() const override {
    std::vector<int64_t> ids;
    for (const auto& [key, entry] : up().keys)
      if (entry.second.lease != 0) ids.push_back(entry.second.lease);
    return ids;
  }
  std::vector<int64_t> granted_ttls(std::span<const int64_t> ids) const override {
    std::vector<int64_t> ttls;
    for (const int64_t id : ids) ttls.push_back(std::ranges::count(leases(), id) != 0 ? ttl_of(id) : 0);
    return ttls;
  }
  void download_snapshot(const std::function<void(std::string_view)>& append) const override {
    if (!up().gives_snapshots) throw Failure(kError, "no room");
    std::string body;
    backup::BoltWriter writer(&body);
    std::map<int64_t, std::string> ordered;
    for (const auto& [key, record] : up().records()) ordered[up().keys.at(key).first] = record;
    for (const auto& [mod, record] : ordered)
      writer.put(as_text(mvcc::RecordKey({mod, 0}, false).view()), record);
    writer.end_bucket(backup::kKeyBucket);
    backup::StateRecords records{{"auth/revision", std::to_string(up().auth_revision)}};
    for (const int64_t id : leases()) records[backup::lease_record_name(id)] = std::to_string(ttl_of(id));
    backup::StateWriter state(&writer);
    for (const auto& [name, record] : records) (void)state.add(name, record);
    state.finish({up().revision, up().revision}, {});
    append(backup::BoltWriter::header(writer.finish()));
    append(body);
  }
  std::unique_ptr<Follower> follow(uint64_t cluster_id, backup::ChangeAssembler assembler) const override {
    return std::make_unique<Watch>(*this, cluster_id, std::move(assembler));
  }

 private:
  class Watch final : public Follower {
   public:
    Watch(const MemorySource& source, uint64_t id, backup::ChangeAssembler assembler)
        : source_(source), id_(id), assembler_(std::move(assembler)) {}
    State state() override {
      try {
        if (broken_.empty() && source_.cluster_.is_up) return read(source_.cluster_), State{true};
      } catch (const HistoryBroken& error) {
        broken_ = error.what();
      }
      reconnect();
      return {.broken = broken_};
    }
    backup::ChangeBatch take(std::string* digests) override {
      return *digests = assembler_.digests(), assembler_.take();
    }
    std::vector<LeaseUse> take_leases() override { return std::exchange(leases_, {}); }
    void reconnect() override { starts_ = -1; }

   private:
    void read(const Cluster& cluster) {
      if (std::exchange(starts_, cluster.starts) != cluster.starts) {
        source_.require_history(id_, assembler_.position());
        assembler_.begin_watch(next_ = assembler_.watch_start(cluster.compacted));
      }
      for (; next_ <= cluster.revision; ++next_) {
        const backup::Event& event = cluster.history[next_].first;
        if (!assembler_.add(next_, event, source_.clock_.now_ns()).ok() || !assembler_.end_response().ok())
          throw HistoryBroken("other events");
        if (event.lease != 0) leases_.push_back({event.lease, event.version == 1});
      }
    }

    const MemorySource& source_;
    const uint64_t id_;
    backup::ChangeAssembler assembler_;
    std::vector<LeaseUse> leases_;
    std::string broken_;
    int starts_ = -1;
    int64_t next_ = 0;
  };

  const Cluster& up() const {
    return cluster_.is_up ? cluster_ : throw Failure(kError, "the source is down");
  }

  const Cluster& cluster_;
  const AgentClock& clock_;
};

struct Bucket {
  std::map<std::string, std::string> objects;
  std::function<void(const std::string&)> on_create, on_remove;
};

// One process's way to the bucket.
class MemoryStore final : public Store {
 public:
  MemoryStore(Bucket& bucket, const bool& is_up) : bucket_(bucket), is_up_(is_up) {}

  std::string location() const override { return "memory"; }
  std::vector<std::string> list(const std::string& after) override {
    std::vector<std::string> names;
    for (auto object = objects().upper_bound(after); object != objects().end(); ++object)
      names.push_back(object->first);
    return names;
  }
  bool read(const std::string& name, const Sink& sink, uint64_t) override {
    return objects().contains(name) && (sink(objects().at(name)), true);
  }
  std::unique_ptr<Upload> create(const std::string& name, uint64_t) override {
    return std::make_unique<Pending>(*this, name);
  }
  void remove(const std::string& name) override {
    objects().erase(name);
    bucket_.on_remove(name);
  }

 private:
  struct Pending final : Upload {
    Pending(MemoryStore& store, std::string name) : store(store), name(std::move(name)) {}
    void append(std::string_view more) override { bytes += more; }
    bool commit() override {
      return store.objects().emplace(name, bytes).second && (store.bucket_.on_create(name), true);
    }
    MemoryStore& store;
    std::string name, bytes;
  };
  std::map<std::string, std::string>& objects() const {
    return is_up_ ? bucket_.objects : throw Failure(kError, "the store is down");
  }

  Bucket& bucket_;
  const bool& is_up_;
};

}  // namespace quorate::ctl::archive::model
