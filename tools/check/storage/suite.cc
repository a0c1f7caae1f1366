// The list of storage checks, and the short ones: options, locks, misuse, closing.
#include <algorithm>
#include <filesystem>

#include "tools/check/storage/checks.h"
#include "tools/check/storage/victim.h"

namespace quorate::check {
namespace {

using plugin::Code;
using plugin::Ref;
using plugin::Status;
using plugin::WriteKind;

void require_get(plugin::ReadView* view, uint32_t keyspace, const std::string& key,
                 const std::string& value) {
  Answers sink;
  const std::string call = "get() of " + quote(key);
  require_ok(view->get(keyspace, as_bytes(key), &sink), call);
  require(sink.entries.size() == 1, call + " must call the sink once");
  require(sink.entries[0].value == value,
          call + " returned " + quote(sink.entries[0].value) + ", not " + quote(value));
}

void check_create(const Target& target) {
  check_creation(target);
  Subject subject(target);
  require(subject.engine()->query(plugin::Engine::kId) == subject.engine(),
          "the Engine's query(Engine::kId) must return the Engine");
}

void check_host_files(const Target& target) {
  if (target.declares(plugin::kCapOwnIo)) skip("the plugin declares kCapOwnIo");
  Subject subject(target);
  const auto require_no_direct_io = [&] {
    require(std::filesystem::is_empty(subject.disk().directory),
            "the plugin created a file without the host's Files; use them, or declare kCapOwnIo");
  };
  const Status opened = subject.open();
  require_no_direct_io();
  require_ok(opened, "open()");
  subject.must_write(make_batch(1, 1, false), 1);
  subject.must_sync(1);
  FaultFiles& files = *subject.disk().files;
  const bool synced = files.counters().of(test::FileOp::kSync) != 0;
  subject.must_close();
  require_no_direct_io();
  if (subject.is_volatile())
    require(!synced, "the plugin declares kCapVolatile, but syncs files");
  else
    require(files.counters().bytes_written != 0,
            "the plugin wrote no file; if it keeps no data, declare kCapVolatile");
  require(files.open_files() == 0, "close() left a File or a lock open");
}

void check_reads(const Target& target) {
  Subject subject(target);
  subject.must_open();
  subject.must_write({{WriteKind::kPut, 0, "k", "first"},
                      {WriteKind::kPut, 0, "k", "zero"},
                      {WriteKind::kPut, 1, "k", "one"},
                      {WriteKind::kPut, 2, "", ""},
                      {WriteKind::kPut, 2, "gone", "v"},
                      {WriteKind::kDelete, 2, "gone", ""}},
                     1);
  const Ref<plugin::ReadView> unread = subject.view(), view = subject.view();
  const auto require_first_batch = [&] {
    require_get(view.get(), 0, "k", "zero");
    require_get(view.get(), 1, "k", "one");
    require_get(view.get(), 2, "", "");
    Answers sink;
    require_code(view->get(2, as_bytes("gone"), &sink), Code::kNotFound, "get() of a deleted key");
  };
  step("reading a batch whose operations must apply in order, in separate keyspaces");
  require_first_batch();
  subject.must_write({{WriteKind::kPut, 0, "k", "new"}, {WriteKind::kDelete, 1, "k", ""}}, 2);
  step("reading a view that was taken before the last write(), which it must not see");
  require_first_batch();
  step("the first read of a view that was taken before the last write(); a view gets its state when taken");
  require_get(unread.get(), 0, "k", "zero");
  step("reading a view that was taken after the last write()");
  require_get(subject.view().get(), 0, "k", "new");
}

void check_large_entries(const Target& target) {
  Subject subject(target);
  subject.must_open();
  Batch batch = {{WriteKind::kPut, 1, "large", std::string(2 << 20, 'v')}};
  for (const size_t size : {5000, 511, 512, 510, 513}) {
    for (const char last : {'z', 'a'})
      batch.push_back({WriteKind::kPut, 1, std::string(size - 1, 'k') + last, std::to_string(size) + last});
  }
  Model model;
  model.apply(batch);
  subject.must_write(batch, 1);
  subject.must_sync(1);
  if (!subject.is_volatile()) {
    subject.must_close();
    subject.must_open();
  }
  const Ref<plugin::ReadView> view = subject.view();
  for (const Change& change : batch) require_get(view.get(), 1, change.key, change.value);
  require_contents(view.get(), model, "in a scan()");
  Answers sink;
  plugin::ScanOptions options;
  options.keyspace = 1;
  require_ok(view->scan(options, &sink), "scan()");
  require(std::ranges::is_sorted(sink.entries, {}, &Answers::Entry::key),
          "scan() returned long keys with a common prefix out of order");
}

// An engine may refuse these, but must not take them and then return something else.
void check_huge_entries(const Target& target) {
  std::string refusal;
  for (const Change& change : {Change{WriteKind::kPut, 1, "k", std::string((16 << 20) + 1, 'v')},
                               Change{WriteKind::kPut, 1, std::string(70'000, 'k'), "v"}}) {
    step("a key of " + std::to_string(change.key.size()) + " bytes with a value of " +
         std::to_string(change.value.size()));
    Subject subject(target);
    subject.must_open();
    if (const Status s = subject.write({change}, 1); !s.ok()) {
      refusal = describe(s);
      continue;
    }
    subject.must_sync(1);
    if (!subject.is_volatile()) {
      subject.must_close();
      subject.must_open();
    }
    require_get(subject.view().get(), 1, change.key, change.value);
  }
  if (!refusal.empty()) skip("write() refuses one of them with " + refusal);
}

void check_delete_range(const Target& target) {
  if (!target.declares(plugin::kCapDeleteRange))
    skip_not_offered("the plugin does not declare kCapDeleteRange");
  Subject subject(target);
  subject.must_open();
  Batch puts;
  for (const char* key : {"a", "b", "c", "d"}) {
    puts.push_back({WriteKind::kPut, 0, key, "v"});
    puts.push_back({WriteKind::kPut, 1, key, "v"});
  }
  const Batch deletion = {{WriteKind::kDeleteRange, 0, "b", "d"}, {WriteKind::kPut, 0, "c", "again"}};
  Model model;
  model.apply(puts);
  model.apply(deletion);
  subject.must_write(puts, 1);
  subject.must_write(deletion, 2);
  require_contents(subject.view().get(), model, "after deleting [b, d) in keyspace 0 and putting c");
}

void check_misuse(const Target& target) {
  Subject subject(target);
  require_code(subject.open(0), Code::kInvalid, "open() with 0 keyspaces");
  if (target.descriptor()->check_options != nullptr) {
    Lender lend;
    Events events;
    Ref<plugin::Store> store;
    const plugin::OpenInfo info{.directory = subject.disk().directory.c_str(),
                                .keyspaces = kKeyspaces,
                                .options = lend(Options{{"no_such_option", "1"}})};
    require_code(subject.engine()->open(info, &events, store.out()), Code::kInvalid,
                 "open() with an unknown option");
  }
  subject.must_open();
  require(subject.store()->query("quorate.nothing/1") == nullptr &&
              subject.view()->query("quorate.nothing/1") == nullptr,
          "query() of a store or a view must return null for an unknown id");
  subject.must_write({{WriteKind::kPut, 0, "k", "v"}}, 5);
  const Change good = {WriteKind::kPut, 1, "l", "w"};
  require_code(subject.write({{WriteKind::kPut, 0, "k", "w"}}, 4), Code::kInvalid,
               "write() with a mark below an earlier one");
  require_code(subject.write({good, {WriteKind::kPut, kKeyspaces, "k", "w"}}, 6), Code::kInvalid,
               "write() to a keyspace that was not opened");
  require_code(subject.write({good, {static_cast<WriteKind>(77), 0, "k", "w"}}, 6), Code::kUnsupported,
               "write() with an unknown WriteKind");
  if (!subject.delete_range())
    require_code(subject.write({{WriteKind::kDeleteRange, 0, "a", "z"}}, 6), Code::kUnsupported,
                 "write() of a range deletion without kCapDeleteRange");
  const Ref<plugin::ReadView> view = subject.view();
  Model model;
  model.put(0, "k", "v");
  require_contents(view.get(), model, "a batch is torn: write() refused it, but applied a part");
  Answers sink;
  plugin::ScanOptions scan;
  scan.keyspace = kKeyspaces;
  require_code(view->get(kKeyspaces, as_bytes("k"), &sink), Code::kInvalid, "get() in an unknown keyspace");
  require_code(view->multi_get(kKeyspaces, {}, &sink), Code::kInvalid, "multi_get() in an unknown keyspace");
  require_code(view->scan(scan, &sink), Code::kInvalid, "scan() in an unknown keyspace");
  require_ok(subject.write({{WriteKind::kPut, 0, "k", "w"}}, 6), "write() after a refused batch");
  require_ok(subject.write({{WriteKind::kPut, 0, "k", "v"}}, 6), "write() with the mark of the last one");
  subject.must_sync(6);
  if (subject.is_volatile()) return;
  subject.must_close();
  subject.must_open();
  require_contents(subject.view().get(), model, "a refused batch has reached the disk");
}

void check_marks(const Target& target) {
  Subject subject(target);
  subject.must_open();
  subject.must_write({{WriteKind::kPut, 0, "k", "v"}}, 6);
  require_ok(subject.write({}, 7), "write() of an empty batch");
  require_ok(subject.store()->sync(1000), "sync() with a mark above the last batch");
  subject.must_sync(7);
  if (subject.is_volatile()) return;
  require(subject.durable_mark() <= 7 && subject.events().durable() <= 7,
          "a mark that no write() has had yet is reported as durable");
  require(subject.durable_mark() >= 7, "durable_mark() is below the mark that sync() confirmed");
  require(subject.events().becomes_durable(7),
          "on_durable() was not called for the mark that sync() confirmed");
}

void check_close(const Target& target) {
  Subject subject(target);
  subject.must_open();
  subject.must_write({{WriteKind::kPut, 0, "k", "v"}}, 1);
  const Ref<plugin::ReadView> view = subject.view();
  const auto store = Ref<plugin::Store>::share(subject.store());
  subject.must_close();
  step("using a store and its view after close()");
  Answers sink;
  const plugin::ByteView key("k", 1);
  require_code(view->get(0, key, &sink), Code::kViewExpired, "get()");
  require_code(view->multi_get(0, {&key, 1}, &sink), Code::kViewExpired, "multi_get()");
  require_code(view->scan({}, &sink), Code::kViewExpired, "scan()");
  require(sink.entries.empty(), "an expired view called the sink");
  require(view->mark() == 1, "the view's mark() must stay that of the last batch before it");
  require_code(store->write({}, 2), Code::kInvalid, "write()");
  require_code(store->sync(1), Code::kInvalid, "sync()");
  require_code(store->compact(0, {}, {}), Code::kInvalid, "compact()");
  Ref<plugin::ReadView> late;
  require_code(store->new_read_view(late.out()), Code::kInvalid, "new_read_view()");
  require_ok(store->close(), "a second close()");
  subject.must_open();
  require_code(view->get(0, key, &sink), Code::kViewExpired, "get() after the directory was opened again");
  struct Ignored final : plugin::StatisticsSink {
    void statistic(plugin::ByteView, plugin::ByteView) noexcept override {}
  } ignored;
  store->statistics(&ignored);
  (void)store->approximate_size();
  (void)store->durable_mark();
  step("using a store whose Engine was released");
  subject.release_engine();
  subject.must_write({{WriteKind::kPut, 0, "k", "w"}}, 1);
  subject.must_sync(1);
  require_get(subject.view().get(), 0, "k", "w");
}

void check_statistics(const Target& target) {
  Subject subject(target);
  subject.must_open();
  for (uint64_t i = 1; i <= 50; ++i) subject.must_write(make_batch(1, i, false), i);
  subject.must_sync(50);
  require((subject.store()->approximate_size() == 0) == subject.is_volatile(),
          "approximate_size() must be the bytes on the disk: 0 with kCapVolatile, and otherwise more");
  const Statistics statistics = subject.statistics();
  if (statistics.empty()) skip("statistics() reports nothing");
  const std::string prefix = std::string(target.descriptor()->name) + ".";
  for (const auto& [name, value] : statistics)
    require(name.starts_with(prefix), "the statistic " + quote(name) + " must begin with " + quote(prefix));
}

void check_reopen(const Target& target) {
  needs_durability(target);
  const Disk disk = new_disk(target);
  for (uint64_t written = 0; written <= 60;) {
    step("reopening after " + std::to_string(written) + " synced batches");
    Subject subject(target, disk);
    subject.must_open();
    check_prefix(&subject, 2, written, written);
    // Marks start again with each open().
    for (plugin::Mark mark = 1; mark <= 20; ++mark)
      subject.must_write(make_batch(2, ++written, subject.delete_range()), mark);
    subject.must_sync(20);
    subject.must_close();
  }
}

void check_lock(const Target& target) {
  needs_durability(target);
  step("open() of a directory that another process has open");
  const Disk disk = new_real_disk(target);
  Progress& holder = new_progress();
  in_parallel(2, [&](uint64_t process) {
    Subject subject(target, disk);
    if (process == 0) {
      subject.must_open();
      holder.started = 1;
      return eventually([&] { return holder.acknowledged != 0; }, 600);
    }
    eventually([&] { return holder.started != 0; }, 600);
    require_code(subject.open(), Code::kBusy, "open()");
    holder.acknowledged = 1;
    return true;
  });
  step("open() of a directory that another store of this process has open");
  Subject first(target);
  Subject second(target, first.disk());
  first.must_open();
  require_code(second.open(), Code::kBusy, "open() of a directory that another store has open");
  require_code(second.open(), Code::kBusy, "open() after another one was refused");
  first.must_write({{WriteKind::kPut, 0, "k", "v"}}, 1);
  first.must_sync(1);
  const Ref<plugin::ReadView> view = first.view();  // must not keep the lock
  first.must_close();
  require_ok(second.open(), "open() after the other store was closed");
}

void check_read_only(const Target& target) {
  Subject subject(target);
  subject.must_open();
  subject.must_write({{WriteKind::kPut, 0, "k", "v"}}, 1);
  subject.must_sync(1);
  subject.must_close();
  const Listing before = list_files(subject.disk(), true);
  const Status opened = subject.open(kKeyspaces, true);
  if (opened.code() == Code::kUnsupported)
    skip_not_offered("open() with read_only returned " + describe(opened));
  require_ok(opened, "open() with read_only");
  require_code(subject.write({{WriteKind::kPut, 0, "k", "w"}}, 2), Code::kInvalid,
               "write() to a read-only store");
  Model model;
  if (!subject.is_volatile()) model.put(0, "k", "v");
  require_contents(subject.view().get(), model, "in a read-only store");
  subject.must_close();
  require_unchanged(before, list_files(subject.disk(), true), "a store that was opened with read_only");
}

std::function<void(const Target&)> by_io(void (*simulated)(const Target&), void (*own)(const Target&)) {
  return [=](const Target& target) {
    needs_durability(target);
    (target.declares(plugin::kCapOwnIo) ? own : simulated)(target);
  };
}

}  // namespace

Suite storage_suite() {
  Suite suite;
  suite.checks = {
      {"create", "create() returns an Engine, touches no disk and starts no thread", check_create},
      {"options", "an unknown option is refused by name", check_options},
      {"host-files", "all I/O goes through the host's Files", check_host_files},
      {"reads", "a view holds the batches before it, and never changes", check_reads},
      {"scan-order", "scans return their range in byte order, in both directions", check_scan_order},
      {"large-entries", "keys of 5000 bytes and values of 2 MiB are stored", check_large_entries},
      {"huge-entries", "a key of 70 kB and a value of 16 MiB are stored", check_huge_entries},
      {"long-reads", "reads of thousands of entries miss and repeat none", check_long_reads},
      {"pinned-reads", "what a read hands out lives as long as its view", check_pinned_reads},
      {"delete-range", "a range deletion removes exactly its keys", check_delete_range},
      {"misuse", "an invalid call is refused and changes nothing", check_misuse},
      {"marks", "what sync() confirms is reported as durable", check_marks},
      {"close", "a closed store and its views refuse every call", check_close},
      {"statistics", "statistics bear the plugin's name", check_statistics},
      {"reopen", "synced batches survive close() and open()", check_reopen},
      {"lock", "a directory is open in one store at a time", check_lock},
      {"read-only", "a read-only store reads, refuses writes and changes no file", check_read_only},
      {"synced-writes", "a synced batch survives a power cut",
       by_io(check_synced_writes, check_real_synced_writes)},
      {"atomic-batches", "a power cut keeps all of a batch or none of it",
       by_io(check_atomic_batches, check_real_atomic_batches)},
      {"large-batches", "views and kills keep all or none of 20,000 changes in 5 MB", check_large_batches},
      {"durable-open", "what open() recovers survives a power cut",
       by_io(check_durable_open, check_real_durable_open)},
      {"random-operations", "random writes and reads equal those of an ordered map", check_random_operations},
      {"several-stores", "stores in different directories work at the same time", check_several_stores},
      {"concurrent-views", "views see whole batches while others write and sync", check_concurrent_views},
      {"close-under-views", "close() is safe while views are being read", check_close_under_views},
      {"sequences", "concurrent calls of all kinds agree with a model", check_sequences},
      {"leaks", "views and stores give back their memory, descriptors and threads", check_leaks},
      {"space", "approximate_size() counts bytes, and compact() frees those of deleted entries", check_space},
      {"steady-space", "without compact(), the files stop growing when the entries do", check_steady_space},
      {"figures", "sizes and statistics agree before and after a reopen", check_figures},
      {"secrets", "no log line, error or statistic holds a stored value", check_stored_secrets},
      {"reclaim", "reclaim() comes to an end, and changes no contents", check_reclaim},
      {"stalled-disk", "durable_mark() does not wait for the disk", check_stalled_disk},
      {"kills", "after SIGKILL on a real disk, synced batches are there and none is torn", check_kills},
      {"power-cuts", "after random power cuts, synced batches are there and none is torn",
       by_io(check_power_cuts, check_real_power_cuts)},
      {"disk-full", "a full disk refuses writes, keeps reads working and loses nothing",
       by_io(check_disk_full, check_real_disk_full)},
      {"io-errors", "a failed write or fsync loses no confirmed batch", check_io_errors},
      {"read-errors", "a failed read of a file gives an error, never fewer entries", check_read_errors},
      {"fault-sequences", "a fault during any call gives the right error and loses nothing",
       by_io(check_fault_sequences, check_real_fault_sequences)},
      {"bit-flips", "a damaged file yields an error or an earlier state, never wrong data", check_bit_flips},
      {"bulk-load", "a bulk load gives an ordinary store with the same entries", check_bulk_load},
      {"bulk-load-cuts", "a bulk load that meets a fault fails, or survives a power cut",
       check_bulk_load_faults},
  };
  suite.unchecked = {"statistics other than options, sizes and the number of entries"};
  return suite;
}

}  // namespace quorate::check
