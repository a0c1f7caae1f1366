// A disk that is full, fails, or returns other bits than were written.
#include <algorithm>
#include <random>

#include "tools/check/storage/checks.h"
#include "tools/check/storage/scratch_disk.h"
#include "tools/check/watch/read_errors.h"

namespace quorate::check {
namespace {

using plugin::Code;
using plugin::Ref;
using plugin::Status;
using test::FileOp;
using test::PowerCut;

constexpr uint64_t kSeed = 77;
constexpr uint64_t kSizeFactor = 4;

// Writes the batches of kSeed, with a sync after every fourth.
struct Writer {
  Subject& subject;
  uint64_t last = 0;    // the last batch that write() accepted
  uint64_t synced = 0;  // the last that sync() confirmed

  Status write_next() {
    return subject.write(make_batch(kSeed, last + 1, subject.delete_range(), kSizeFactor), last + 1);
  }
  Status write_until_refused(uint64_t batches) {
    for (; batches > 0; --batches) {
      if (Status s = write_next(); !s.ok()) return s;
      if (++last % 4 != 0) continue;
      if (Status s = subject.store()->sync(last); !s.ok()) return s;
      synced = last;
    }
    return {};
  }
  uint64_t check_contents(uint64_t least) {
    return check_prefix(&subject, kSeed, least, last + 1, kSizeFactor);
  }
};

// What a scan of a damaged store returned must be the beginning of the keyspace, and with ok all of it.
bool scans_rightly(plugin::ReadView* view, uint32_t keyspace, bool reverse, const Model::Map& map) {
  std::vector<std::pair<std::string, std::string>> wanted(map.begin(), map.end());
  if (reverse) std::reverse(wanted.begin(), wanted.end());
  Answers sink;
  plugin::ScanOptions options;
  options.keyspace = keyspace;
  options.reverse = reverse ? 1 : 0;
  const bool ok = view->scan(options, &sink).ok();
  if (sink.entries.size() > wanted.size() || (ok && sink.entries.size() != wanted.size())) return false;
  return std::equal(sink.entries.begin(), sink.entries.end(), wanted.begin(),
                    [](const auto& entry, const auto& pair) {
                      return entry.key == pair.first && entry.value == pair.second;
                    });
}

// FaultScenario::run() on any disk.
bool run_scenario(const FaultScenario& scenario, Subject& subject, const std::function<void()>& inject,
                  const std::function<void()>& repair) {
  const Code code = scenario.code;
  Writer writer{subject};
  subject.must_open();
  require_ok(writer.write_until_refused(31), "write() or sync() before the fault");
  Ref<plugin::ReadView> older = subject.view();
  const Model older_model = model_after(kSeed, writer.last, subject.delete_range(), kSizeFactor);
  inject();
  const Status refusal = writer.write_until_refused(scenario.batches);
  if (!refusal.ok() && refusal.code() != Code::kRetryable) {
    require_code(refusal, code, "write() or sync()");
    require_code(writer.write_next(), code, "the next write(), which must repeat the first error,");
    if (subject.durable_mark() < writer.last)
      require_code(subject.store()->sync(writer.last), code, "the next sync()");
    require_contents(older.get(), older_model, "in a view from before the error");
    writer.check_contents(writer.last);
    if (scenario.when_refused) scenario.when_refused(subject, writer.last);
  }
  older.reset();
  (void)subject.close();
  if (subject.disk().files) subject.disk().files->clear_faults();
  if (code == Code::kNoSpace) {  // while the disk is full, it may open or refuse
    if (const Status opened = subject.open(); opened.ok())
      writer.check_contents(writer.synced);
    else
      require_code(opened, Code::kNoSpace, "open() may fail on a full disk, but");
    (void)subject.close();
  }
  repair();
  require_ok(subject.open(), "open() when the disk works again");
  writer.last = writer.check_contents(writer.synced);
  require_ok(writer.write_until_refused(21), "write() or sync() when the disk works again");
  check_prefix(&subject, kSeed, writer.last, writer.last, kSizeFactor);
  return !refusal.ok();
}

// compact() is the first call to meet the full disk, with and without batches that are not synced.
void compact_on_full_disk(const Target& target, uint64_t free_kib, uint64_t batches) {
  step("compact() on a disk with " + std::to_string(free_kib) + " KiB free, more writes, and a power cut");
  Subject subject(target);
  FaultFiles& files = *subject.disk().files;
  Writer writer{subject};
  subject.must_open();
  require_ok(writer.write_until_refused(batches), "write() or sync() before the fault");
  files.set_quota(files.used() + free_kib * 1024);
  for (uint32_t keyspace = 0; keyspace < kKeyspaces; ++keyspace) {
    const Status status = subject.store()->compact(keyspace, {}, {});
    if (!status.ok() && status.code() != Code::kRetryable) require_code(status, Code::kNoSpace, "compact()");
  }
  writer.check_contents(writer.last);
  files.set_quota(uint64_t{1} << 40);
  (void)writer.write_until_refused(4);
  const uint64_t confirmed = std::max(writer.synced, subject.durable_mark());
  files.fail_power_at(1);
  (void)subject.close();
  files.power_cut(PowerCut::random(5));
  subject.must_open();
  writer.check_contents(confirmed);
}

// Reads all of `batch`, which fills keyspace 0 in order, in one of three ways.
Status read_back(plugin::ReadView* view, const std::string& method, const Batch& batch, Answers* sink) {
  if (method == "scan()") return view->scan({.keyspace = kRecords}, sink);
  std::vector<plugin::ByteView> keys;
  for (const Change& change : batch) keys.push_back(as_bytes(change.key));
  if (method == "multi_get()") return view->multi_get(kRecords, {keys.data(), keys.size()}, sink);
  for (const plugin::ByteView key : keys)
    if (Status s = view->get(kRecords, key, sink); !s.ok() && s.code() != Code::kNotFound) return s;
  return {};
}

// True: a read of a file has failed. The store is opened anew, so that its caches are empty.
bool read_with_errors(Subject* subject, const std::string& method, const Batch& batch, int64_t good_reads) {
  step(method + " while the reads of files fail with EIO, after " + std::to_string(good_reads) +
       " good ones");
  subject->must_open();
  Ref<plugin::ReadView> view = subject->view();
  Answers sink;
  read_errors = {.good_reads = good_reads};
  const Status status = read_back(view.get(), method, batch, &sink);
  const bool has_failed = std::exchange(read_errors, {}).has_failed;
  if (!has_failed) require_ok(status, method);
  const auto is_right = [](const Answers::Entry& entry, const Change& change) {
    return entry.found && entry.value == change.value;
  };
  require(
      !screened(status).ok() || std::ranges::equal(sink.entries, batch, is_right),
      method + " returned no error, but entries are missing or wrong; it must return the error of the read");
  view.reset();
  (void)subject->close();
  return has_failed;
}

}  // namespace

bool FaultScenario::run(const Target& target) const {
  Subject subject(target);
  FaultFiles& files = *subject.disk().files;
  const auto repair = [&] {
    if (code == Code::kNoSpace)
      files.set_quota(uint64_t{1} << 40);
    else
      files.power_cut(PowerCut::random(5));
  };
  return run_scenario(
      *this, subject, [&] { inject(files); }, repair);
}

void check_real_disk_full(const Target& target) {
  ScratchDisk scratch(target);
  for (const uint64_t free_kib : {0, 20, 200}) {
    step("writing to a disk with " + std::to_string(free_kib) + " KiB free");
    Subject subject(target, scratch.new_directory());
    const auto fill = [&] { scratch.fill(free_kib * 1024); };
    if (!run_scenario({nullptr, Code::kNoSpace}, subject, fill, [&] { scratch.free_space(); }))
      skip("2000 batches did not fill the disk");
  }
}

void check_disk_full(const Target& target) {
  needs_simulated_disk(target);
  const std::vector<uint64_t> free_kib = {0, 5, 20, 60, 200};  // to fail at every step of a flush
  const uint64_t refused = in_parallel(free_kib.size(), [&](uint64_t i) {
    for (const uint64_t batches : {16, 19}) compact_on_full_disk(target, free_kib[i], batches);
    step("writing to a disk with " + std::to_string(free_kib[i]) + " KiB free");
    const auto fill = [&](FaultFiles& files) { files.set_quota(files.used() + free_kib[i] * 1024); };
    return FaultScenario{fill, Code::kNoSpace}.run(target);
  });
  if (refused != free_kib.size()) skip("2000 batches did not fill the disk");
}

void check_io_errors(const Target& target) {
  needs_simulated_disk(target);
  const std::vector<std::pair<FileOp, uint64_t>> faults = {
      {FileOp::kWrite, 1}, {FileOp::kWrite, 2}, {FileOp::kWrite, 3},   {FileOp::kSync, 1},
      {FileOp::kSync, 2},  {FileOp::kOpen, 1},  {FileOp::kSyncDir, 1}, {FileOp::kRename, 1}};
  const uint64_t refused = in_parallel(faults.size(), [&](uint64_t i) {
    const test::FileFault fault = {faults[i].first, "", faults[i].second};
    step(std::string("one failure of the host's ") + test::file_op_name(fault.op) + ", in its call number " +
         std::to_string(fault.nth) + ", and then a power cut");
    // Few batches, so that a later rewrite does not hide what the fault destroyed.
    return FaultScenario{[&](FaultFiles& files) { files.fail(fault); }, Code::kIo, 9}.run(target);
  });
  if (refused == 0) skip("none of the injected errors made write() or sync() fail");
}

// On the real disk, so that it works with and without kCapOwnIo.
void check_read_errors(const Target& target) {
  needs_durability(target);
  Subject subject(target, new_real_disk(target));
  std::mt19937_64 random(target.seed);
  Batch batch;
  for (int i = 1000; i < 3000; ++i)
    batch.push_back({plugin::WriteKind::kPut, kRecords, std::to_string(i), random_bytes(random, 1000)});
  subject.must_open();
  subject.must_write(batch, 1);
  subject.must_sync(1);
  require_ok(subject.store()->compact(kRecords, {}, {}), "compact()");  // so that no log has them
  subject.must_close();
  bool has_failed = false;
  for (const char* method : {"scan()", "get()", "multi_get()"})
    for (const int64_t good_reads : {0, 10})
      has_failed |= read_with_errors(&subject, method, batch, good_reads);
  if (!has_failed) skip("its views called no read() or pread() of libc, as when files are mapped or cached");
}

std::string unnoticed_damage(Subject* subject, uint64_t seed, uint64_t batches) {
  if (const Status s = subject->open(); !s.ok()) {
    for (const Code fitting : {Code::kCorruption, Code::kIo, Code::kInvalid, Code::kIncompatible,
                               Code::kUnsupported, Code::kNotFound}) {
      if (s.code() == fitting) return "";
    }
    return "open() returned " + describe(s) + ", not corruption";
  }
  const Ref<plugin::ReadView> view = subject->view();
  Answers applied;
  const Status found = view->get(kMeta, as_bytes("applied"), &applied);
  uint64_t n = found.code() == Code::kNotFound ? 0 : batches;
  if (found.ok()) n = std::strtoull(applied.entries.at(0).value.c_str(), nullptr, 10);
  if (n > batches) return "get() returned ok with a wrong value";
  const Model model = model_after(seed, n, subject->delete_range());
  for (uint32_t keyspace = 0; keyspace < kKeyspaces; ++keyspace) {
    const Model::Map& map = model.keyspace(keyspace);
    for (const auto& [key, value] : map) {
      Answers sink;
      const Status s = view->get(keyspace, as_bytes(key), &sink);
      if (s.code() == Code::kNotFound) return "get() returned not_found for a key that was written";
      if (s.ok() && sink.entries.at(0).value != value) return "get() returned ok with a wrong value";
      if (!s.ok() && n < batches) return "the store went back to an earlier state that cannot be read";
    }
    for (const bool reverse : {false, true}) {
      if (!scans_rightly(view.get(), keyspace, reverse, map)) return "scan() returned wrong entries";
    }
  }
  return "";
}

// The server has checksums of its own, so an engine without any is not broken. One that crashes is.
void check_bit_flips(const Target& target) {
  needs_simulated_disk(target);
  constexpr uint64_t kBatches = 60;
  Subject writer(target);
  writer.must_open();
  for (uint64_t i = 1; i <= kBatches; ++i) {
    writer.must_write(make_batch(kSeed, i, writer.delete_range()), i);
    if (i % 20 == 0) writer.must_sync(i);
    if (i == 40) require_ok(writer.store()->compact(kRecords, {}, {}), "compact()");
  }
  writer.must_close();
  const Disk& disk = writer.disk();
  disk.files->power_cut(PowerCut::keep_all());

  std::vector<std::pair<std::string, uint64_t>> sizes;
  for (const auto& [name, file] : list_files(disk, false))
    if (file.size != 0) sizes.emplace_back(disk.directory + "/" + name, file.size);
  if (sizes.empty()) skip("the store has no file with contents");

  std::mt19937_64 random(target.seed_of(9));
  const uint64_t flips = target.thorough ? 400 : std::max<uint64_t>(16, 64 / sizes.size());
  for (const auto& [path, size] : sizes) {
    for (uint64_t n = std::min(size, flips); n > 0; --n) {
      // Half of them near the end, where many formats keep what matters most.
      const uint64_t offset =
          n % 2 == 0 ? random() % size : size - 1 - random() % std::min<uint64_t>(size, 256);
      std::string flip = "a flipped bit at offset " + std::to_string(offset) + " of ";
      flip += path.substr(disk.directory.size() + 1);
      step(flip);
      const Disk damaged = {disk.files->clone(), disk.directory};
      damaged.files->flip_bit(path, offset, static_cast<uint32_t>(random() % 8));
      Subject subject(target, damaged);
      const std::string wrong = unnoticed_damage(&subject, kSeed, kBatches);
      if (!wrong.empty()) skip(flip.append(" was not noticed: ").append(wrong));
    }
  }
}

}  // namespace quorate::check
