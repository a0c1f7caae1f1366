// The optional BulkLoader interface.
#include <random>

#include "quorate/plugin/storage_load.h"
#include "tools/check/storage/checks.h"

namespace quorate::check {
namespace {

using plugin::WriteKind;

plugin::BulkLoader& open_loader(Subject* subject) {
  subject->must_open();
  auto* loader = static_cast<plugin::BulkLoader*>(subject->store()->query(plugin::BulkLoader::kId));
  if (loader == nullptr) skip_not_offered("the store does not offer BulkLoader");
  return *loader;
}

// Two keyspaces alternate, the second with lower keys, and kMeta stays empty. The first key is empty, and one
// value has 2 MiB.
std::vector<Batch> sorted_batches(uint64_t count) {
  std::mt19937_64 random(count);
  std::vector<Batch> batches(count);
  batches[0].push_back({WriteKind::kPut, kRecords, "", ""});
  uint64_t number = 1'000'000;
  for (Batch& batch : batches) {
    for (int i = 0; i < 100; ++i) {
      const std::string value = random_bytes(random, ++number == 1'000'150 ? 2 << 20 : random() % 2000);
      batch.push_back({WriteKind::kPut, i % 3 == 0 ? kRandom : kRecords,
                       (i % 3 == 0 ? "0" : "") + std::to_string(number), value});
    }
  }
  return batches;
}

plugin::Status load(plugin::BulkLoader& loader, const Batch& batch) {
  Lender lend;
  const std::vector<plugin::WriteOp> puts = view_of(batch, lend);
  return loader.load({puts.data(), puts.size()});
}

plugin::Status load_all(plugin::BulkLoader& loader, const std::vector<Batch>& batches) {
  for (const Batch& batch : batches) {
    if (plugin::Status s = load(loader, batch); !s.ok()) return s;
  }
  return loader.finish_load();
}

void check_refusals(const Target& target) {
  for (const Change& wrong :
       {Change{WriteKind::kPut, kRecords, "a", "v"}, Change{WriteKind::kPut, kRecords, "b", "v"},
        Change{WriteKind::kDelete, kRecords, "c", ""}, Change{WriteKind::kPut, kKeyspaces, "c", "v"}}) {
    Subject subject(target);
    plugin::BulkLoader& loader = open_loader(&subject);
    require_ok(load(loader, {{WriteKind::kPut, kRecords, "b", "v"}}), "load()");
    require_code(load(loader, {wrong}), plugin::Code::kInvalid,
                 "load() of a deletion, a key out of order or a wrong keyspace");
    (void)subject.close();
    require(!subject.disk().files || subject.disk().files->open_files() == 0,
            "close() within a load left a File open");
  }
  for (const auto& [first, second] : {std::pair("b", "a"), std::pair("", "")}) {
    Subject subject(target);
    require_code(load(open_loader(&subject),
                      {{WriteKind::kPut, kRecords, first, "v"}, {WriteKind::kPut, kRecords, second, "v"}}),
                 plugin::Code::kInvalid, "load() of keys that do not ascend within the call");
  }
  step("a load without entries");
  Subject subject(target);
  require_ok(load_all(open_loader(&subject), {{}}), "load() or finish_load()");
  subject.must_write(make_batch(1, 1, subject.delete_range()), 1);
  check_prefix(&subject, 1, 1, 1);
}

// One operation of the disk after the other meets the fault, until a load gets through. `inject` is called
// before it.
void load_with_faults(const Target& target, const std::string& fault,
                      const std::function<void(FaultFiles&, test::FileOp)>& inject) {
  const std::vector<Batch> batches = sorted_batches(5);
  Model model;
  for (const Batch& batch : batches) model.apply(batch);
  for (uint64_t operation = 1;; operation += 1 + operation / 8) {
    step("loading with " + fault + " at operation " + std::to_string(operation));
    std::atomic<uint64_t> operations{0};
    Subject subject(target);
    plugin::BulkLoader& loader = open_loader(&subject);
    FaultFiles& files = *subject.disk().files;
    files.set_hook([&](test::FileOp op, const std::string&) {
      if (++operations == operation) inject(files, op);
    });
    const plugin::Status status = load_all(loader, batches);
    files.set_hook(nullptr);
    const bool was_hit = operations >= operation;
    require(status.ok() || was_hit, "the load failed on a sound disk: " + describe(status));
    files.begin_kill();
    (void)subject.close();
    files.end_kill();
    if (!status.ok()) continue;
    files.clear_faults();
    files.set_quota(uint64_t{1} << 40);
    files.power_cut(test::PowerCut::keep_none());
    Subject reopened(target, subject.disk());
    require_ok(reopened.open(), "open() after finish_load() and a power cut");
    require_contents(reopened.view().get(), model, "after finish_load() and a power cut");
    if (!was_hit) return;
  }
}

}  // namespace

void check_bulk_load(const Target& target) {
  const std::vector<Batch> batches = sorted_batches(60);
  Model model;
  for (const Batch& batch : batches) model.apply(batch);
  Subject subject(target);
  require_ok(load_all(open_loader(&subject), batches), "load() or finish_load()");
  require_contents(subject.view().get(), model, "after finish_load()");
  require(subject.durable_mark() == 0, "finish_load() changed durable_mark()");

  step("writing to the loaded store");
  for (plugin::Mark mark = 1; mark <= 20; ++mark) {
    Batch batch = make_batch(3, mark, subject.delete_range());
    batch.push_back({WriteKind::kDelete, batches[mark][1].keyspace, batches[mark][1].key, ""});
    batch.push_back({WriteKind::kPut, batches[mark][2].keyspace, batches[mark][2].key, "new"});
    subject.must_write(batch, mark);
    subject.must_sync(mark);
    model.apply(batch);
  }
  require_contents(subject.view().get(), model, "after writes to a loaded store");
  require_ok(subject.store()->compact(kRecords, {}, {}), "compact()");
  require_contents(subject.view().get(), model, "after compact() of a loaded store");
  check_refusals(target);
}

void check_bulk_load_faults(const Target& target) {
  needs_simulated_disk(target);
  in_parallel(3, [&](uint64_t fault) {
    if (fault == 0)
      load_with_faults(target, "a power cut", [](FaultFiles& files, auto) { files.fail_power_at(1); });
    if (fault == 1)
      load_with_faults(target, "an I/O error", [](FaultFiles& files, auto op) { files.fail({op}); });
    if (fault == 2)
      load_with_faults(target, "a full disk", [](FaultFiles& files, auto) { files.set_quota(files.used()); });
    return true;
  });
}

}  // namespace quorate::check
