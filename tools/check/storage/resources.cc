// What an engine holds and gives back: memory, descriptors, threads and disk space.
#include <filesystem>

#include "quorate/plugin/storage_space.h"
#include "tools/check/storage/checks.h"
#include "tools/check/storage/reads.h"
#include "tools/check/usage.h"
#include "tools/check/watch/memory.h"

namespace quorate::check {
namespace {

using plugin::Ref;
using plugin::WriteKind;

constexpr uint64_t kGarbageBytes = 4 << 20;

// Fails the check if a count is higher after each of six runs of `round` than before it. A pool, or a
// language runtime, adds threads too, but not every time.
void require_no_growth(const Subject& subject, const std::string& what, const std::function<void()>& round) {
  const Disk& disk = subject.disk();
  const auto counts = [&] {
    return std::map<std::string, int64_t>{
        {"file descriptors", count_descriptors()},
        {"threads", count_threads()},
        {"mappings of files", count_mappings_below(disk.directory.c_str())},
        {"Files of the host", disk.files ? static_cast<int64_t>(disk.files->open_files()) : 0}};
  };
  std::map<std::string, int64_t> growing = counts();
  for (int i = 0; i < 6 && !growing.empty(); ++i) {
    step(what);
    round();
    for (const auto& [name, count] : counts()) {
      const auto before = growing.find(name);
      if (before != growing.end() && std::exchange(before->second, count) >= count) growing.erase(before);
    }
  }
  if (!growing.empty()) fail(growing.begin()->first + " leak: there are more after each round");
}

void use_views(Subject* subject, const Model& model, int count) {
  const Model::Map& map = model.keyspace(kRandom);
  for (int i = 0; i < count; ++i) {
    const Ref<plugin::ReadView> view = subject->view();
    require_ok(checked_get(view.get(), kRandom, map.begin()->first, lookup_in(map)), "get()");
    require_ok(checked_multi_get(view.get(), kRandom, {"absent", map.begin()->first}, lookup_in(map)),
               "multi_get()");
    require_ok(checked_scan(view.get(), {.keyspace = kRandom}, 1, map), "scan()");
  }
}

void read_absent_key(Subject* subject, uint64_t number) {
  const std::string key = distinct_text(number), end = key + "x";
  const plugin::ByteView wanted = as_bytes(key);
  const Ref<plugin::ReadView> view = subject->view();
  Answers sink;
  require_code(view->get(kRecords, wanted, &sink), plugin::Code::kNotFound, "get() of an absent key");
  require_ok(view->multi_get(kRecords, {&wanted, 1}, &sink), "multi_get()");
  require_ok(view->scan({.begin = wanted, .end = as_bytes(end)}, &sink), "scan()");
}

// Fills keyspace 0 with values that do not compress, and deletes them all. Returns the bytes on the disk in
// between.
uint64_t make_garbage(Subject* subject) {
  constexpr uint64_t kValueBytes = 4096;
  std::mt19937_64 random(1);
  Batch puts, deletions = {{WriteKind::kPut, kMeta, "kept", "v"}};
  for (uint64_t i = 0; i < kGarbageBytes / kValueBytes; ++i) {
    puts.push_back(
        {WriteKind::kPut, kRecords, std::to_string(10'000 + i), random_bytes(random, kValueBytes)});
    deletions.push_back({WriteKind::kDelete, kRecords, puts.back().key, ""});
  }
  subject->must_write(puts, 1);
  subject->must_sync(1);
  const uint64_t full = bytes_on_disk(*subject), reported = subject->store()->approximate_size();
  if (reported < kGarbageBytes / 2 || reported > 4 * full + (64 << 20))
    fail("approximate_size() is " + std::to_string(reported) + ", but the files have " +
         std::to_string(full) + " bytes");
  subject->view().reset();  // a view that is gone must not hold the data
  subject->must_write(deletions, 2);
  subject->must_sync(2);
  return full;
}

void require_only_kept(Subject* subject, const char* when) {
  Model model;
  model.put(kMeta, "kept", "v");
  require_contents(subject->view().get(), model, when);
}

// Writes 4 MiB of ascending keys, as the core does, and deletes all but the last 256 KiB.
void churn_and_sync(Subject* subject, plugin::Mark* mark, std::mt19937_64& random) {
  constexpr uint64_t kPuts = 64, kValueBytes = 4096, kFirst = 100'000'000;
  for (uint64_t written = 0; written < kGarbageBytes; written += kPuts * kValueBytes) {
    Batch batch;
    for (uint64_t number = kFirst + *mark * kPuts; batch.size() < 2 * kPuts; ++number) {
      batch.push_back({WriteKind::kPut, kRecords, std::to_string(number), random_bytes(random, kValueBytes)});
      batch.push_back({WriteKind::kDelete, kRecords, std::to_string(number - kPuts), ""});
    }
    subject->must_write(batch, ++*mark);
  }
  subject->must_sync(*mark);
  auto* reclaimer =
      static_cast<plugin::SpaceReclaimer*>(subject->store()->query(plugin::SpaceReclaimer::kId));
  if (uint32_t more = 0; reclaimer != nullptr)
    require_ok(reclaimer->reclaim(kPuts * kValueBytes, &more), "reclaim()");
}

void check_memory_of_stores(const Target& target) {
  const auto use_store = [&](uint64_t) {
    Subject subject(target);
    subject.must_open();
    subject.must_write({{WriteKind::kPut, kRecords, "k", std::string(1 << 20, 'v')}}, 1);
    subject.must_sync(1);
    subject.view();
    subject.must_close();
    std::filesystem::remove_all(subject.disk().directory);
  };
  require_bounded_memory({"stores of 1 MiB that were released", kRestarts, use_store, {}, 512 << 10, 1});
}

// On the real disk, because the simulated one is on the heap.
void check_memory_of_calls(const Target& target) {
  const int64_t threads = count_threads();
  Subject subject(target, new_real_disk(target));
  subject.must_open();
  // The allocator's caches of other threads count as memory in use.
  const int64_t noise =
      target.declares(plugin::kCapOwnsThreads) || count_threads() > threads ? 128 << 10 : 1024;
  plugin::Mark mark = 0;
  Batch pending;
  const auto write_and_delete = [&] {
    subject.must_write(pending, ++mark);
    for (Change& change : pending) change = {WriteKind::kDelete, kRecords, change.key, ""};
    subject.must_write(std::exchange(pending, {}), ++mark);
  };
  const auto churn = [&](uint64_t number) {
    pending.push_back({WriteKind::kPut, kRecords, distinct_text(number), "v"});
    if (pending.size() == 256) write_and_delete();
  };
  const auto overwrite = [&](uint64_t) {
    subject.must_write({{WriteKind::kPut, kRecords, "k", std::string(2000, 'v')}}, ++mark);
  };
  const auto compact = [&] {
    write_and_delete();
    subject.must_sync(mark);
    require_ok(subject.store()->compact(kRecords, {}, {}), "compact()");
  };
  const auto reopen = [&](uint64_t number) {
    subject.must_close();
    subject.must_open();
    overwrite(number);
  };
  require_bounded_memory(
      {"distinct keys that were written and deleted", kDistinctInputs, churn, compact, noise, 2048});
  require_bounded_memory({"writes of the same key", kDistinctInputs, overwrite, compact, noise, 64});
  require_bounded_memory({"writes that were synced", kDistinctInputs,
                          [&](uint64_t number) { overwrite(number), subject.must_sync(mark); }, compact,
                          noise, 4});
  require_bounded_memory({"reads of distinct absent keys",
                          kDistinctInputs,
                          [&](uint64_t number) { read_absent_key(&subject, number); },
                          {},
                          1024,
                          256});
  require_bounded_memory({"calls of sync() and statistics()",
                          kSameInput,
                          [&](uint64_t) { subject.must_sync(mark), subject.statistics(); },
                          {},
                          1024,
                          16});
  require_bounded_memory({"reopenings", kRestarts, reopen, compact, noise});
}

}  // namespace

void check_leaks(const Target& target) {
  Subject subject(target);
  Model model;
  const auto fill = [&] {
    subject.must_open();
    if (subject.is_volatile()) model = Model();
    for (uint64_t i = 1; i <= 3; ++i) {
      subject.must_write(make_batch(5, i, false), i);
      model.apply(make_batch(5, i, false));
    }
    subject.must_sync(3);
  };
  fill();
  require_no_growth(subject, "taking, reading and releasing views", [&] { use_views(&subject, model, 5); });
  require_bounded_memory({"views that were read and released",
                          kSameInput,
                          [&](uint64_t) { use_views(&subject, model, 1); },
                          {},
                          4000,
                          500});
  plugin::Mark mark = 3;
  require_no_growth(subject, "write(), sync() and compact()", [&] {
    subject.must_write(make_batch(5, 3, false), ++mark);
    subject.must_sync(mark);
    for (uint32_t i = 0; i < kKeyspaces; ++i) require_ok(subject.store()->compact(i, {}, {}), "compact()");
  });
  step("holding 200 views at once");
  std::vector<Ref<plugin::ReadView>> views(200);
  for (Ref<plugin::ReadView>& view : views) view = subject.view();
  require_contents(views[0].get(), model, "in the oldest view");
  views.clear();
  subject.must_close();

  const auto reopen = [&] {
    fill();
    const Ref<plugin::ReadView> outliving = subject.view();
    if (!subject.is_volatile()) (void)Subject(target, subject.disk()).open();  // busy
    subject.must_close();
  };
  require_no_growth(subject, "open(), a second open() that is refused, and close()", reopen);
  check_memory_of_stores(target);
  check_memory_of_calls(target);
}

void check_space(const Target& target) {
  needs_durability(target);
  for (const bool with_bounds : {false, true}) {
    Subject subject(target);
    subject.must_open();
    const uint64_t empty = bytes_on_disk(subject), full = make_garbage(&subject);
    if (full < empty + kGarbageBytes * 3 / 4)
      skip("4 MiB of entries did not make the files grow; they may be preallocated");
    step(with_bounds ? "compact() of the range of 4 MiB of deleted entries" : "compact() of everything");
    const std::string begin = with_bounds ? "1" : "", end = with_bounds ? "2" : "";
    require_ok(subject.store()->compact(kRecords, as_bytes(begin), as_bytes(end)), "compact()");
    require_only_kept(&subject, "after compact()");
    if (!eventually([&] { return bytes_on_disk(subject) + kGarbageBytes / 2 <= full; }, 5))
      fail("the files had " + std::to_string(full) + " bytes with the entries, and have " +
           std::to_string(bytes_on_disk(subject)) + " without them; compact() must give the space back");
    require(eventually([&] { return subject.store()->approximate_size() + kGarbageBytes / 2 <= full; }, 5),
            "approximate_size() still counts the space that compact() gave back");
  }
}

// A sound engine may let a log grow further than this check writes, so growth gives only a warning.
void check_steady_space(const Target& target) {
  needs_durability(target);
  Subject subject(target, new_real_disk(target));
  subject.must_open();
  std::mt19937_64 random(target.seed);
  plugin::Mark mark = 0;
  const uint64_t empty = bytes_on_disk(subject), limit = uint64_t{target.thorough ? 1024u : 128u} << 20;
  for (uint64_t written = kGarbageBytes; written <= limit; written += kGarbageBytes) {
    step("writing, deleting and syncing " + std::to_string(written >> 20) + " MiB");
    churn_and_sync(&subject, &mark, random);
    if (written >= 4 * kGarbageBytes && bytes_on_disk(subject) < empty + written / 2) return;
  }
  if (eventually([&] { return bytes_on_disk(subject) < empty + limit / 2; }, 2)) return;
  warn("the files have " + std::to_string(bytes_on_disk(subject) >> 20) +
       " MiB for 256 KiB of entries. Only `quoratectl defrag` calls compact(), so free or reuse the space in "
       "sync() or in the background, or the disk fills up");
  skip("the files grew with all of " + std::to_string(limit >> 20) + " MiB that were written and deleted");
}

void check_reclaim(const Target& target) {
  needs_durability(target);
  Subject subject(target);
  subject.must_open();
  make_garbage(&subject);
  auto* reclaimer = static_cast<plugin::SpaceReclaimer*>(subject.store()->query(plugin::SpaceReclaimer::kId));
  if (reclaimer == nullptr) skip_not_offered("the store does not offer SpaceReclaimer");
  for (uint32_t more = 1, calls = 0; more != 0; ++calls) {
    require(calls < 10'000, "reclaim() never sets *more to 0, so the core would call it without a pause");
    step("reclaim() after 4 MiB were deleted");
    more = 7;
    require_ok(reclaimer->reclaim(0, &more), "reclaim()");
    require(more <= 1, "reclaim() must set *more to 0 or 1");
  }
  require_only_kept(&subject, "after reclaim()");
  const auto store = Ref<plugin::Store>::share(subject.store());
  subject.must_close();
  uint32_t more = 0;
  require_code(reclaimer->reclaim(0, &more), plugin::Code::kInvalid, "reclaim() after close()");
}

// The core asks for the durable mark on its loop.
void check_stalled_disk(const Target& target) {
  needs_durability(target);
  Subject subject(target);
  subject.must_open();
  require_prompt_calls("durable_mark()", [&](int) { subject.durable_mark(); });
  const auto stall = [&](const std::string& what, const std::function<void()>& work) {
    step("durable_mark() while the disk stalls under " + what);
    return probe_during_io(work, [&] { subject.durable_mark(); });
  };
  int stalls = 0;
  for (plugin::Mark mark = 1; mark <= 3; ++mark) {
    stalls += stall("write()", [&] { subject.must_write(make_batch(1, mark, false), mark); });
    stalls += stall("sync()", [&] { subject.must_sync(mark); });
  }
  stall("reads", [&] { use_views(&subject, model_after(1, 3, false), 1); });
  stall("statistics() and approximate_size()",
        [&] { subject.statistics(), subject.store()->approximate_size(); });
  if (auto* reclaimer =
          static_cast<plugin::SpaceReclaimer*>(subject.store()->query(plugin::SpaceReclaimer::kId))) {
    uint32_t more = 0;
    stall("reclaim()", [&] { require_ok(reclaimer->reclaim(0, &more), "reclaim()"); });
  }
  stall("compact()", [&] { require_ok(subject.store()->compact(kRecords, {}, {}), "compact()"); });
  if (stalls == 0)
    skip("the plugin writes through neither the host's Files nor libc, so it could not be stalled");
}

void check_pinned_reads(const Target& target) {
  if (!target.declares(plugin::kCapPinnedReads))
    skip_not_offered("the plugin does not declare kCapPinnedReads");
  struct Pins final : plugin::ReadSink {
    uint32_t entry(uint64_t, uint32_t, plugin::ByteView, plugin::ByteView value) noexcept override {
      values.emplace_back(value, std::string(value.chars(), value.size));
      return 1;
    }
    std::vector<std::pair<plugin::ByteView, std::string>> values;
  } pins;
  Subject subject(target);
  subject.must_open();
  for (uint64_t i = 1; i <= 20; ++i) subject.must_write(make_batch(1, i, false), i);
  const Ref<plugin::ReadView> view = subject.view();
  require_ok(view->get(kMeta, as_bytes("applied"), &pins), "get()");
  require_ok(view->scan({.keyspace = kRandom}, &pins), "scan()");
  for (uint64_t i = 21; i <= 60; ++i) subject.must_write(make_batch(1, i, false), i);
  subject.must_sync(60);
  if (const plugin::Status s = subject.store()->compact(kRandom, {}, {});
      s.code() != plugin::Code::kRetryable)
    require_ok(s, "compact()");
  for (const auto& [pinned, copy] : pins.values)
    require(std::string_view(pinned.chars(), pinned.size) == copy,
            "a value changed while its view was alive");
}

}  // namespace quorate::check
