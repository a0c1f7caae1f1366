#include "engine/loads.h"

#include <cstring>
#include <filesystem>
#include <future>

#include "compare/disk.h"
#include "compare/engine_figures.h"
#include "compare/machine.h"
#include "libs/io/base/machine.h"
#include "libs/loader/config_services.h"
#include "libs/loader/loader.h"
#include "quorate/plugin/storage.h"
#include "quorate/plugin/storage_space.h"

namespace quorate::bench {
namespace {

using plugin::ByteView;
using plugin::Ref;

constexpr uint64_t kBatchBytes = 256 << 10, kSyncBytes = 32 << 20;  // as in a member
constexpr uint64_t kReadsPerView = 100;

void must(const plugin::Status& status, const char* doing) {
  if (!status.ok())
    throw Failure(format("%s: %s: %s", doing, plugin::code_name(status.code()), status.text()));
}

// The number in eight big-endian bytes, and padding.
struct EngineKey {
  explicit EngineKey(uint64_t number) {
    for (size_t i = 0; i < sizeof bytes; ++i)
      bytes[i] = i < 8 ? static_cast<char>(number >> (56 - 8 * i)) : '0';
  }
  ByteView view() const { return {bytes, sizeof bytes}; }
  char bytes[16];
};

// The host's side of one store. It is never destroyed, because a plugin's threads may use it until the exit.
class EngineHost final : public plugin::Counted<plugin::Log>, plugin::StorageEvents, plugin::StatisticsSink {
 public:
  explicit EngineHost(const std::vector<std::string>& operands)
      : directory_(std::filesystem::absolute(operands[1])) {
    host::DescriptorInfo info;
    std::string sha256;
    must(host::inspect_plugin(operands[2], &info, &sha256), "reading the plugin");
    host::PluginRequest request{.name = info.name, .path = operands[2]};
    for (size_t i = 3; i < operands.size(); ++i) {
      const size_t equals = operands[i].find('=');
      request.options.emplace_back(operands[i].substr(0, equals), operands[i].substr(equals + 1));
    }
    must(host::Loader(services_.get()).make(request, &engine_), "loading the plugin");
    // A member has a second keyspace, by which an engine may divide its memory.
    must(engine_->open({.directory = directory_.c_str(), .keyspaces = 2}, this, store.out()), "open");
    sample_.engine = "storage-" + info.name + " " + info.version;
  }
  Sample describe() {
    store->statistics(this);
    return sample_;
  }

  Ref<plugin::Store> store;

 private:
  bool enabled(plugin::LogLevel level) noexcept override { return level >= plugin::LogLevel::kError; }
  void write(plugin::LogLevel level, ByteView message, ByteView) noexcept override {
    if (enabled(level)) fprintf(stderr, "%s\n", printable({message.chars(), message.size}).c_str());
  }
  void on_durable(plugin::Mark) noexcept override {}
  void on_background_error(const plugin::Status&) noexcept override {}  // the next write or sync fails
  void on_pressure(uint32_t) noexcept override {}
  void statistic(ByteView name, ByteView value) noexcept override {
    const std::string text(value.chars(), value.size);
    char* end = nullptr;
    const double number = std::strtod(text.c_str(), &end);
    if (!text.empty() && *end == '\0' && std::isfinite(number))
      add_statistic(sample_, {name.chars(), name.size}, number);
  }

  const std::string directory_;
  const Ref<host::Services> services_ = plugin::make<host::Services>(
      &host::machine().files, &host::machine().clock, &host::machine().random, Ref<plugin::Log>::share(this));
  Ref<plugin::Engine> engine_;
  Sample sample_{};
};

// Times consecutive calls on one thread.
struct Meter {
  void record(uint64_t operations) {
    const uint64_t now = now_ns(), took = now - std::exchange(last, now),
                   index = (now - start) / Result::kInterval;
    result.latency.add(took);
    result.operations += operations;
    result.seconds = to_seconds(now - start);
    result.longest_stall = std::max(result.longest_stall, took);
    result.timeline.resize(index + 1);
    result.timeline[index].add(took, operations);
  }
  Result result;
  uint64_t start = now_ns(), last = start;
};

// A value begins with its key's number, and compresses to about half.
class EngineWriter {
 public:
  EngineWriter(plugin::Store& store, const Arguments& arguments)
      : store_(store),
        keys_(arguments.number("keys")),
        size_(arguments.number("val-size")),
        random_(arguments.number("seed")) {
    while (pool_.size() < (1 << 20) + size_) {
      std::string half(50, ' ');
      for (char& c : half) c = static_cast<char>(' ' + random_.below(95));
      pool_.append(half).append(half);
    }
  }

  // `count` puts, or fewer once `stop` is set. The last batch is synced.
  Result run(uint64_t count, uint64_t batch, bool is_random, const std::atomic<bool>& stop = false) {
    const uint64_t entry = sizeof(EngineKey) + size_;
    std::string bytes(batch * entry, '\0');
    std::vector<plugin::WriteOp> ops;
    Meter meter;
    for (uint64_t done = 0, unsynced = 0, offset = 0, next_kept = 0; done < count; ops.clear()) {
      for (char* at = bytes.data(); ops.size() < batch && done < count; at += entry, ++done) {
        const uint64_t number = is_random ? random_.below(keys_) : end_++;
        if (done == next_kept) {
          some_keys.push_back(number);
          next_kept += 1 + count / 1000;
        }
        const EngineKey key(number);
        offset = offset + 2 * size_ > pool_.size() ? 0 : offset + size_;
        memcpy(at, key.bytes, sizeof key);
        memcpy(at + sizeof key, pool_.data() + offset, size_);
        memcpy(at + sizeof key, key.bytes, std::min<size_t>(8, size_));
        ops.push_back({plugin::WriteKind::kPut, 0, {at, sizeof key}, {at + sizeof key, size_}});
      }
      must(store_.write({ops.data(), ops.size()}, ++mark_), "write");
      if (stop) count = done;
      if (is_compacting_ && (done - begin_ > count / 10 || done == count)) delete_below(done);
      unsynced += ops.size() * entry;
      if (unsynced >= kSyncBytes || done == count) {
        must(store_.sync(mark_), "sync");
        unsynced = 0;
      }
      meter.record(ops.size());
    }
    return meter.result;
  }

  // The life of the core's records: new ones are appended, and ten compactions delete as many of the oldest.
  // REQUIRES: all keys were written in order.
  Result append_and_delete(uint64_t batch) {
    some_keys.clear();
    is_compacting_ = true;
    Result result = run(keys_, batch, false);
    result.figures = {{"compaction_s", "Compaction of the history, s", to_seconds(deleting_ns_)}};
    return result;
  }

  std::vector<uint64_t> some_keys;  // of those that were written

 private:
  void delete_below(uint64_t end) {
    const uint64_t start = now_ns();
    while (begin_ < end) {
      std::vector<EngineKey> keys;
      while (begin_ < end && keys.size() < kBatchBytes / sizeof(EngineKey)) keys.emplace_back(begin_++);
      std::vector<plugin::WriteOp> ops;
      ops.reserve(keys.size());
      for (const EngineKey& key : keys) ops.push_back({plugin::WriteKind::kDelete, 0, key.view(), {}});
      must(store_.write({ops.data(), ops.size()}, ++mark_), "write");
    }
    deleting_ns_ += now_ns() - start;
    auto* reclaimer = static_cast<plugin::SpaceReclaimer*>(store_.query(plugin::SpaceReclaimer::kId));
    for (uint32_t more = reclaimer != nullptr; more != 0;)
      must(reclaimer->reclaim(keys_ * (sizeof(EngineKey) + size_), &more), "reclaim");
  }

  plugin::Store& store_;
  const uint64_t keys_, size_;
  Random random_;
  std::string pool_;
  plugin::Mark mark_ = 0;
  uint64_t begin_ = 0, end_ = 0;  // of the keys that were written in order, and not deleted
  bool is_compacting_ = false;
  uint64_t deleting_ns_ = 0;
};

class EngineReader final : plugin::ReadSink {
 public:
  EngineReader(plugin::Store& store, const Arguments& arguments)
      : store_(store),
        keys_(arguments.number("keys")),
        size_(arguments.number("val-size")),
        random_(~arguments.number("seed")) {}

  Result read_all() {
    Ref<plugin::ReadView> view;
    must(store_.new_read_view(view.out()), "taking a view");
    end_ = keys_;
    is_long_ = true;
    check(view->scan({.read_ahead = 2 << 20, .fill_cache = 0}, this));
    return meter_.result;
  }

  void verify(const std::vector<uint64_t>& keys) {
    Ref<plugin::ReadView> view;
    must(store_.new_read_view(view.out()), "taking a view");
    for (const uint64_t key : keys) {
      next_ = key;
      end_ = key + 1;
      check(view->get(0, EngineKey(key).view(), this));
    }
  }

  void verify_first(uint64_t key) {
    Ref<plugin::ReadView> view;
    must(store_.new_read_view(view.out()), "taking a view");
    next_ = key;
    end_ = key + 1;
    must(view->scan({}, this), "a read");
    if (next_ != end_) throw Failure(format("the keys below %lu were deleted, but it is not the first", key));
  }

  Result read_random(uint64_t count, bool seeks) {
    Ref<plugin::ReadView> view;
    for (uint64_t i = 0; i < count; ++i) {
      if (i % kReadsPerView == 0) {
        view.reset();
        must(store_.new_read_view(view.out()), "taking a view");
      }
      next_ = random_.below(keys_);
      end_ = next_ + 1;
      const EngineKey key(next_);
      check(seeks ? view->scan({.begin = key.view()}, this) : view->get(0, key.view(), this));
      meter_.record(1);
    }
    return meter_.result;
  }

 private:
  uint32_t entry(uint64_t, uint32_t, ByteView, ByteView value) noexcept override {
    // An engine that maps its files would otherwise not read most of a value.
    copy_.assign(value.chars(), value.size);
    if (value.size != size_ || memcmp(copy_.data(), EngineKey(next_).bytes, std::min<size_t>(8, size_)) != 0)
      return 0;
    ++next_;
    if (is_long_ && (next_ % 100 == 0 || next_ == end_)) meter_.record(next_ - meter_.result.operations);
    return next_ != end_;
  }
  void check(const plugin::Status& status) const {
    if (status.code() != plugin::Code::kNotFound) must(status, "a read");
    if (next_ != end_) throw Failure(format("the value of key %lu is wrong or missing", next_));
  }

  plugin::Store& store_;
  const uint64_t keys_, size_;
  Random random_;
  Meter meter_;
  uint64_t next_ = 0, end_ = 0;
  bool is_long_ = false;
  std::string copy_;
};

Result run_engine_load(plugin::Store& store, EngineWriter& writer, const Arguments& arguments) {
  const std::string& load = arguments.operands[0];
  const uint64_t batch = puts_per_batch(arguments), reads = arguments.number("reads");
  if (load.starts_with("fill") || load == "overwrite")
    return writer.run(arguments.number("keys"), batch, load != "fillseq");
  if (load == "appenddelete") return writer.append_and_delete(batch);
  EngineReader reader(store, arguments);
  if (load == "readseq") return reader.read_all();
  if (load != "readwhilewriting") return reader.read_random(reads, load == "seekrandom");
  std::atomic<bool> stop = false;
  auto writing = std::async(std::launch::async, [&] { return writer.run(UINT64_MAX, batch, true, stop); });
  std::shared_ptr<void> stopper(nullptr, [&](void*) { stop = true; });  // also after an error
  Result result = reader.read_random(reads, false);
  stopper.reset();
  const Result writes = writing.get();
  result.kinds = {{"read", result.latency}, {"write", writes.latency}};
  result.figures = {{"writes_per_s", "Writes/s meanwhile", writes.rate()}};
  return result;
}

// Until the process is nearly idle, and for 30 s at most.
void wait_for_background_work() {
  for (int i = 0; i < 300; ++i) {
    const uint64_t before = clock_ns(CLOCK_PROCESS_CPUTIME_ID);
    sleep_ns(100 * kMillisecond);
    if (clock_ns(CLOCK_PROCESS_CPUTIME_ID) - before < 2 * kMillisecond) return;
  }
}

double own_figure(const char* file, const char* name) {
  return std::strtod(field_of(read_file(file), name).c_str(), nullptr);
}

WrittenBytes written_so_far(const std::string& directory) {
  return {written_by_device_of(directory), static_cast<uint64_t>(own_figure("/proc/self/io", "write_bytes"))};
}

uint64_t entry_bytes(const Arguments& arguments) { return sizeof(EngineKey) + arguments.number("val-size"); }

// A member ends a batch with the put that fills it.
uint64_t puts_per_member_batch(const Arguments& arguments) {
  return 1 + (kBatchBytes - 1) / entry_bytes(arguments);
}

}  // namespace

const std::vector<NamedWorkload>& engine_loads() {
  static const std::vector<NamedWorkload> loads = {
      {"fillseq", "Puts of all keys in order"},
      {"fillrandom", "Puts of random keys into an empty store"},
      {"overwrite", "Puts of random keys that exist"},
      {"appenddelete", "Puts of ascending keys, while compactions delete the oldest, as in a member"},
      {"readrandom", "Reads of random keys"},
      {"readseq", "One scan of all keys; a latency is that of 100"},
      {"seekrandom", "Scans of one entry, from a random key"},
      {"readwhilewriting", "Reads of random keys, while another thread overwrites as fast as it can"}};
  return loads;
}

Flags engine_load_flags() {
  return {{"keys", Flag::kPositive, "1000000", "Keys of 16 bytes, and puts"},
          {"val-size", Flag::kSize, "100", "Size of a value"},
          {"batch", Flag::kPositive, "",
           "Puts in a batch, by default 256 KiB of them as in a member; a latency is that of a batch"},
          {"reads", Flag::kPositive, "200000", "Random reads or seeks"},
          {"seed", Flag::kCount, "1", "Seed of the first round"}};
}

uint64_t puts_per_batch(const Arguments& arguments) {
  return arguments.given("batch") ? arguments.number("batch") : puts_per_member_batch(arguments);
}

Sample measure_engine(const Arguments& arguments) {
  static auto* const host = new EngineHost(arguments.operands);
  const std::string& load = arguments.operands[0];
  const std::string& directory = arguments.operands[1];
  const uint64_t keys = arguments.number("keys");
  const bool only_writes = load.starts_with("fill") || load == "overwrite" || load == "appenddelete";
  EngineWriter writer(*host->store, arguments);
  if (!load.starts_with("fill")) {
    writer.run(keys, puts_per_member_batch(arguments), false);
    wait_for_background_work();
    warm_page_cache(directory);  // direct writes have left nothing there
  }
  const WrittenBytes written_before = only_writes ? written_so_far(directory) : WrittenBytes();
  const double read_before = own_figure("/proc/self/io", "read_bytes");
  const CpuTimes machine_before = CpuTimes::now();
  const uint64_t cpu_before = clock_ns(CLOCK_PROCESS_CPUTIME_ID);
  const Result result = run_engine_load(*host->store, writer, arguments);
  if (only_writes) wait_for_background_work();
  const uint64_t cpu = clock_ns(CLOCK_PROCESS_CPUTIME_ID) - cpu_before;
  const double read_kib = (own_figure("/proc/self/io", "read_bytes") - read_before) / 1024;

  Sample sample = host->describe();
  if (std::string busy = busy_warning(machine_before, CpuTimes::now(), cpu); !busy.empty())
    sample.warnings.push_back(std::move(busy));
  sample.timeline = result.timeline;
  sample.figures = result.common_figures();
  sample.figures.insert(sample.figures.end(), result.figures.begin(), result.figures.end());
  sample.figures.insert(sample.figures.end(),
                        {{"server_cpu_us", "CPU, us/op", result.per_operation_us(cpu)},
                         {"memory_mib", "Memory, MiB", own_figure("/proc/self/status", "RssAnon") / 1024}});
  if (only_writes) {
    add_write_amplification(written_before, written_so_far(directory), keys * entry_bytes(arguments),
                            sample.figures, sample.warnings);
    sample.figures.push_back({"disk_mib", "Disk, MiB", allocated_bytes(directory) / 1048576.0});
  } else {
    sample.figures.push_back(
        {"device_read_kib", "Read from the device, KiB/op", read_kib / result.operations});
  }
  if (only_writes || load == "readwhilewriting")
    sample.figures.push_back(
        {"batch_puts", "Puts in a batch", static_cast<double>(puts_per_batch(arguments))});
  EngineReader(*host->store, arguments).verify(writer.some_keys);
  if (load == "appenddelete") EngineReader(*host->store, arguments).verify_first(keys);
  must(host->store->close(), "close");
  return sample;
}

}  // namespace quorate::bench
