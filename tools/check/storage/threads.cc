// One thread writes while others sync, read, close, or use other stores.
#include <thread>

#include "tools/check/storage/checks.h"

namespace quorate::check {
namespace {

using plugin::Ref;
using plugin::WriteKind;

constexpr int kReaders = 3;
constexpr uint32_t kKeysOfRound = 10;

// Each batch sets the same keys to its number, so a view that holds a part of a batch shows two numbers.
Batch round_of(uint64_t i) {
  Batch batch;
  for (uint32_t k = 0; k < kKeysOfRound; ++k)
    batch.push_back({WriteKind::kPut, k % kKeyspaces, "k" + std::to_string(k), std::to_string(i)});
  batch.push_back({WriteKind::kPut, 0, "pad" + std::to_string(i % 500), std::string(500, 'p')});
  return batch;
}

void read_once(Subject* subject, uint64_t written) {
  const Ref<plugin::ReadView> view = subject->view();
  require(view->mark() >= written, "a new view's mark() is below that of a write() that had returned");
  Answers sink;
  plugin::ScanOptions options;
  options.begin = {"k", 1};
  options.end = {"l", 1};
  for (options.keyspace = 0; options.keyspace < kKeyspaces; ++options.keyspace)
    require_ok(view->scan(options, &sink), "scan()");
  require(sink.entries.size() == kKeysOfRound, "a view lacks keys that every batch writes");
  const std::string& batch = sink.entries[0].value;
  for (const Answers::Entry& entry : sink.entries) {
    if (entry.value != batch)
      fail("a batch is torn: one view shows keys of batch " + quote(batch) + " and of " + quote(entry.value));
  }
  require(std::strtoull(batch.c_str(), nullptr, 10) >= view->mark(), "a view lacks the batch of its mark()");
}

// Fills and reads a second store of the subject's engine.
void use_directory(Subject* subject, const std::string& directory, uint64_t seed) {
  plugin::OpenInfo info;
  info.directory = directory.c_str();
  info.keyspaces = kKeyspaces;
  Lender lend;
  info.options = lend(subject->options());
  Events events;
  Ref<plugin::Store> store;
  require_ok(subject->engine()->open(info, &events, store.out()), "open() of another directory");
  for (uint64_t i = 1; i <= 50; ++i) {
    const Batch batch = make_batch(seed, i, false);
    const std::vector<plugin::WriteOp> operations = view_of(batch);
    require_ok(store->write({operations.data(), operations.size()}, i), "write()");
  }
  Ref<plugin::ReadView> view;
  require_ok(store->new_read_view(view.out()), "new_read_view()");
  require_contents(view.get(), model_after(seed, 50, false), "in one of several open stores");
  view.reset();
  require_ok(store->close(), "close()");
}

}  // namespace

// The server receives a snapshot into a new store while the old one still serves.
void check_several_stores(const Target& target) {
  Subject subject(target);
  subject.must_open();
  std::vector<std::jthread> threads;
  for (uint64_t seed = 0; seed < 3; ++seed) {
    const std::string directory = new_real_disk(target).directory;
    if (subject.disk().files) subject.disk().files->make_dirs(directory);
    threads.emplace_back(use_directory, &subject, directory, seed);
  }
  for (uint64_t i = 1; i <= 50; ++i) subject.must_write(make_batch(9, i, subject.delete_range()), i);
  threads.clear();
  check_prefix(&subject, 9, 50, 50);
}

void check_concurrent_views(const Target& target) {
  Subject subject(target);
  subject.must_open();
  const uint64_t rounds = (target.declares(plugin::kCapOwnIo) ? 300 : 2000) * (target.thorough ? 10 : 1);
  subject.must_write(round_of(1), 1);
  std::atomic<uint64_t> written{1};
  std::vector<std::jthread> threads;
  threads.emplace_back([&] {
    for (uint64_t mark = 1; mark < rounds; mark = written) {
      subject.must_sync(mark);
      require(subject.is_volatile() || subject.durable_mark() >= mark,
              "durable_mark() is below the mark that sync() confirmed");
      std::this_thread::yield();
    }
  });
  for (int i = 0; i < kReaders; ++i) {
    threads.emplace_back([&] {
      for (; written < rounds; std::this_thread::yield()) read_once(&subject, written);
    });
  }
  for (uint64_t i = 2; i <= rounds; ++i) {
    step("batch " + std::to_string(i) + ", beside one thread that syncs and three that read");
    subject.must_write(round_of(i), i);
    written = i;
  }
  threads.clear();
  require(subject.events().errors() == 0, "on_background_error() was called although the disk works");
}

void check_close_under_views(const Target& target) {
  const Disk disk = new_disk(target);
  const uint64_t batches = disk.files ? 100 : 10;
  for (int round = 0; round < (target.thorough ? 200 : 10); ++round) {
    step("close() while three threads scan, round " + std::to_string(round));
    Subject subject(target, disk);
    subject.must_open();
    for (uint64_t i = 1; i <= batches; ++i) subject.must_write(round_of(i), i);
    std::atomic<int> running{0};
    std::vector<std::jthread> readers(kReaders);
    for (std::jthread& reader : readers) {
      reader = std::jthread([&running, view = subject.view()] {
        for (++running;;) {
          Answers sink;
          const plugin::Status status = view->scan({}, &sink);
          if (status.code() == plugin::Code::kViewExpired) return;
          require_ok(status, "scan()");
          require(sink.entries.size() >= 4, "scan() returned ok with a part of its range");
        }
      });
    }
    // The methods that are [thread-safe].
    const std::jthread other([round, store = Ref<plugin::Store>::share(subject.store())] {
      for (plugin::Status status; status.code() != plugin::Code::kInvalid;) {
        const bool is_declined =
            round % 3 == 1 && status.code() == plugin::Code::kRetryable;  // for the views
        if (!is_declined) require_ok(status, "a call beside close()");
        Ref<plugin::ReadView> view;
        status = round % 3 == 0   ? store->sync(1)
                 : round % 3 == 1 ? store->compact(0, {}, {})
                                  : store->new_read_view(view.out());
        (void)store->approximate_size();
        std::this_thread::sleep_for(std::chrono::microseconds(100));
      }
    });
    while (running < kReaders) std::this_thread::yield();
    subject.must_close();
  }
}

}  // namespace quorate::check
