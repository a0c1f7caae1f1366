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
  if (loader == nullptr) skip("the store does not offer BulkLoader");
  return *loader;
}

// Two keyspaces alternate, and kMeta stays empty. The first key is empty, and one value has 2 MiB.
std::vector<Batch> sorted_batches(uint64_t count) {
  std::mt19937_64 random(count);
  std::vector<Batch> batches(count);
  batches[0].push_back({WriteKind::kPut, kRecords, "", ""});
  uint64_t number = 1'000'000;
  for (Batch& batch : batches) {
    for (int i = 0; i < 100; ++i) {
      std::string value(++number == 1'000'150 ? 2 << 20 : random() % 2000, 0);
      for (char& c : value) c = static_cast<char>(random());
      batch.push_back({WriteKind::kPut, i % 3 == 0 ? kRandom : kRecords, std::to_string(number), value});
    }
  }
  return batches;
}

plugin::Status load(plugin::BulkLoader& loader, const Batch& batch) {
  const std::vector<plugin::WriteOp> puts = view_of(batch);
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

// The power fails at one operation of the disk after the other, until a load gets through.
void check_bulk_load_power_cuts(const Target& target) {
  needs_durability(target);
  needs_simulated_disk(target);
  const std::vector<Batch> batches = sorted_batches(5);
  Model model;
  for (const Batch& batch : batches) model.apply(batch);
  for (uint64_t operation = 1;; operation += 1 + operation / 8) {
    step("loading until a power cut at operation " + std::to_string(operation));
    Subject subject(target);
    plugin::BulkLoader& loader = open_loader(&subject);
    FaultFiles& files = *subject.disk().files;
    files.fail_power_at(operation);
    const plugin::Status status = load_all(loader, batches);
    require(status.ok() || files.power_failed(), "the load failed on a sound disk: " + describe(status));
    const bool was_cut = files.power_failed();
    files.begin_kill();
    (void)subject.close();
    files.end_kill();
    if (!status.ok()) continue;
    files.power_cut(test::PowerCut::keep_none());
    Subject reopened(target, subject.disk());
    require_ok(reopened.open(), "open() after finish_load() and a power cut");
    require_contents(reopened.view().get(), model, "after finish_load() and a power cut");
    if (!was_cut) return;
  }
}

}  // namespace quorate::check
