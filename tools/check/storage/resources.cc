// What an engine holds and gives back: memory, descriptors, threads and disk space.
#include <future>

#include "quorate/plugin/storage_space.h"
#include "tools/check/storage/checks.h"
#include "tools/check/storage/reads.h"
#include "tools/check/usage.h"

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

uint64_t bytes_on_disk(const Subject& subject) {
  uint64_t sum = 0;
  for (const auto& [path, file] : list_files(subject.disk(), false))
    sum += std::min(file.size, file.allocated);
  return sum;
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
  require_steady_heap("taking, reading and releasing 1000 views", 16'000,
                      [&] { use_views(&subject, model, 1000); });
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
  require_steady_heap("a store with 1 MiB in it, from open() to its release", 512 << 10, [&] {
    Subject other(target);
    other.must_open();
    other.must_write({{WriteKind::kPut, kRecords, "k", std::string(1 << 20, 'v')}}, 1);
    other.must_sync(1);
    other.view();
  });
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
    require_ok(subject.store()->compact(kRecords, bytes(begin), bytes(end)), "compact()");
    require_only_kept(&subject, "after compact()");
    if (!eventually([&] { return bytes_on_disk(subject) + kGarbageBytes / 2 <= full; }, 5))
      fail("the files had " + std::to_string(full) + " bytes with the entries, and have " +
           std::to_string(bytes_on_disk(subject)) + " without them; compact() must give the space back");
    require(eventually([&] { return subject.store()->approximate_size() + kGarbageBytes / 2 <= full; }, 5),
            "approximate_size() still counts the space that compact() gave back");
  }
}

void check_reclaim(const Target& target) {
  needs_durability(target);
  Subject subject(target);
  subject.must_open();
  make_garbage(&subject);
  auto* reclaimer = static_cast<plugin::SpaceReclaimer*>(subject.store()->query(plugin::SpaceReclaimer::kId));
  if (reclaimer == nullptr) skip("the store does not offer SpaceReclaimer");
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
  needs_simulated_disk(target);
  Subject subject(target);
  subject.must_open();
  std::atomic<int> stalls{0};
  subject.disk().files->set_hook([&](test::FileOp op, const std::string&) {
    if (op == test::FileOp::kRead || ++stalls > 20) return;
    auto mark = std::async(std::launch::async, [&] { return subject.store()->durable_mark(); });
    require(mark.wait_for(std::chrono::seconds(10)) == std::future_status::ready,
            "durable_mark() waits for the disk; it must not take a lock that is held over I/O");
  });
  subject.must_write(make_batch(1, 1, false), 1);
  subject.must_sync(1);
  subject.disk().files->set_hook(nullptr);
  stalls = 20;
}

void check_pinned_reads(const Target& target) {
  if (!target.declares(plugin::kCapPinnedReads)) skip("the plugin does not declare kCapPinnedReads");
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
  require_ok(view->get(kMeta, bytes("applied"), &pins), "get()");
  require_ok(view->scan({.keyspace = kRandom}, &pins), "scan()");
  for (uint64_t i = 21; i <= 60; ++i) subject.must_write(make_batch(1, i, false), i);
  subject.must_sync(60);
  require_ok(subject.store()->compact(kRandom, {}, {}), "compact()");
  for (const auto& [pinned, copy] : pins.values)
    require(std::string_view(pinned.chars(), pinned.size) == copy,
            "a value changed while its view was alive");
}

}  // namespace quorate::check
