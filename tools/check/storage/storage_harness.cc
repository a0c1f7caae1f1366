#include "tools/check/storage/storage_harness.h"

#include <signal.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstdlib>
#include <cstring>

#include "libs/io/base/machine.h"
#include "quorate/plugin/crc32c.h"

namespace quorate::check {

using plugin::ByteView;
using plugin::Mark;
using plugin::Ref;
using plugin::Status;
using plugin::WriteKind;

namespace {

std::string text(ByteView v) { return std::string(v.chars(), v.size); }

std::string record_key(uint64_t revision) {
  std::string key(17, 0);
  for (int i = 0; i < 8; ++i) key[i] = static_cast<char>(revision >> (56 - 8 * i));
  key[8] = '_';
  return key;
}

// The first difference in words; empty if there is none.
std::string difference(const Model& found, const Model& expected) {
  for (uint32_t keyspace = 0; keyspace < kKeyspaces; ++keyspace) {
    const Model::Map& map = found.keyspace(keyspace);
    const std::string where = " of keyspace " + std::to_string(keyspace);
    for (const auto& [key, value] : expected.keyspace(keyspace)) {
      const auto at = map.find(key);
      if (at == map.end()) return "key " + quote(key) + where + " is missing";
      if (at->second != value)
        return "key " + quote(key) + where + " has the value " + quote(at->second) + ", not " + quote(value);
    }
    for (const auto& [key, value] : map) {
      if (!expected.keyspace(keyspace).contains(key))
        return "key " + quote(key) + where + " should not exist";
    }
  }
  return "";
}

}  // namespace

std::vector<plugin::WriteOp> view_of(const Batch& batch) {
  std::vector<plugin::WriteOp> ops;
  for (const Change& c : batch) ops.push_back({c.kind, c.keyspace, as_bytes(c.key), as_bytes(c.value)});
  return ops;
}

std::vector<plugin::WriteOp> view_of(const Batch& batch, Lender& lend) {
  std::vector<plugin::WriteOp> ops;
  for (const Change& c : batch) ops.push_back({c.kind, c.keyspace, lend(c.key), lend(c.value)});
  return ops;
}

std::string random_bytes(std::mt19937_64& random, uint64_t size) {
  std::string s(size, 0);
  for (uint64_t at = 0; at < size; at += 8) {
    const uint64_t word = random();
    std::memcpy(&s[at], &word, std::min<uint64_t>(8, size - at));
  }
  return s;
}

std::string awkward_key(std::mt19937_64& random) {
  constexpr char kLetters[] = {'\0', 'a', '\x7f', '\xff'};
  std::string key(random() % 5, 0);
  for (char& c : key) c = kLetters[random() % 4];
  return key;
}

Batch make_batch(uint64_t seed, uint64_t i, bool delete_range, uint64_t size_factor) {
  std::mt19937_64 random(seed * 1'000'003 + i);
  Batch batch;
  const uint64_t first = i * 16;
  for (uint64_t n = 1 + random() % 16; n > 0; --n) {
    uint64_t size = random() % 300 * size_factor;
    batch.push_back({WriteKind::kPut, kRecords, record_key(first + n), random_bytes(random, size)});
  }
  for (uint64_t n = random() % 6; n > 0; --n) {
    std::string key = std::to_string(random() % 400);
    if (random() % 4 == 0) {
      batch.push_back({WriteKind::kDelete, kRandom, key, ""});
    } else {
      batch.push_back(
          {WriteKind::kPut, kRandom, key, random_bytes(random, random() % 8 == 0 ? 5000 : random() % 50)});
    }
  }
  if (random() % 4 == 0) {  // compaction of old revisions
    uint64_t old = random() % first;
    for (uint64_t n = 0; n < 12; ++n)
      batch.push_back({WriteKind::kDelete, kRecords, record_key(old + n), ""});
  }
  if (delete_range && random() % 16 == 0) {
    std::string begin = std::to_string(random() % 400);
    batch.push_back({WriteKind::kDeleteRange, kRandom, begin, begin + "5"});
  }
  batch.push_back({WriteKind::kPut, kMeta, "applied", std::to_string(i)});
  return batch;
}

// ---- Model
// -----------------------------------------------------------------------------------------------------

void Model::apply(const Batch& batch) {
  for (const Change& c : batch) {
    Map& map = maps_[c.keyspace];
    switch (c.kind) {
      case WriteKind::kPut:
        map[c.key] = c.value;
        break;
      case WriteKind::kDelete:
        map.erase(c.key);
        break;
      case WriteKind::kDeleteRange:
        if (c.key < c.value) map.erase(map.lower_bound(c.key), map.lower_bound(c.value));
        break;
    }
  }
}

uint64_t Model::applied() const {
  auto it = maps_[kMeta].find("applied");
  return it == maps_[kMeta].end() ? 0 : std::strtoull(it->second.c_str(), nullptr, 10);
}

Model model_after(uint64_t seed, uint64_t batches, bool delete_range, uint64_t size_factor) {
  Model model;
  for (uint64_t i = 1; i <= batches; ++i) model.apply(make_batch(seed, i, delete_range, size_factor));
  return model;
}

// ---- Sinks
// -----------------------------------------------------------------------------------------------------

uint32_t Answers::entry(uint64_t position, uint32_t found, ByteView key, ByteView value) noexcept {
  entries.push_back({position, found != 0, text(key), text(value)});
  return entries.size() < limit ? 1 : 0;
}

void Events::on_durable(Mark mark) noexcept {
  if (when_durable_) when_durable_(mark);
  Mark before = durable_.load();
  while (before < mark && !durable_.compare_exchange_weak(before, mark)) {
  }
}
void Events::on_background_error(const Status& status) noexcept {
  (void)screened(status);
  errors_.fetch_add(1);
}
uint64_t Events::errors_after_a_refusal() const {
  eventually([this] { return errors() != 0; });
  return errors();
}

bool Events::becomes_durable(plugin::Mark mark) const {
  return eventually([&] { return durable() >= mark; });
}

// ---- Subject
// ---------------------------------------------------------------------------------------------------

Disk new_real_disk(const Target& target) {
  Disk disk{nullptr, target.directory + "/XXXXXX"};
  if (mkdtemp(disk.directory.data()) == nullptr)
    fail("the checker cannot create a directory in " + target.directory + ": " + std::strerror(errno));
  return disk;
}

Disk new_disk(const Target& target) {
  Disk disk = new_real_disk(target);
  if (target.declares(plugin::kCapOwnIo)) return disk;
  disk.files = plugin::make<FaultFiles>();
  disk.files->make_dirs(disk.directory);
  disk.files->set_hook([](test::FileOp, const std::string&) { before_blocking("the host's Files"); });
  return disk;
}

Listing list_files(const Disk& disk, bool with_checksums) {
  struct Names final : plugin::NameSink {
    void name(ByteView name) noexcept override { paths.push_back(parent + "/" + text(name)); }
    std::string parent;
    std::vector<std::string> paths;
  } pending;
  plugin::Files* files = disk.files ? static_cast<plugin::Files*>(disk.files.get()) : &host::machine().files;
  Listing listing;
  for (pending.paths = {disk.directory}; !pending.paths.empty();) {
    const std::string path = pending.parent = std::move(pending.paths.back());
    pending.paths.pop_back();
    plugin::FileStat stat;
    if (!files->stat(path.c_str(), &stat).ok()) continue;  // the engine has removed it meanwhile
    if (stat.is_directory != 0) {
      (void)files->list(path.c_str(), &pending);
      continue;
    }
    std::string contents(with_checksums ? std::min(stat.size, stat.allocated + 4096) : 0, 0);
    uint64_t got = 0;
    if (Ref<plugin::File> file;
        with_checksums && files->open(path.c_str(), plugin::kOpenRead, file.out()).ok())
      (void)file->read_at(0, contents.data(), contents.size(), &got);
    listing[path.substr(disk.directory.size() + 1)] = {stat.size, stat.allocated,
                                                       plugin::crc32c(contents.data(), got)};
  }
  return listing;
}

void require_unchanged(const Listing& before, const Listing& after, const std::string& who) {
  for (const auto& [from, to] : {std::pair(&before, &after), std::pair(&after, &before)}) {
    for (const auto& [path, file] : *from) {
      if (path.find("lock") != std::string::npos || path.find("LOCK") != std::string::npos) continue;
      const auto other = to->find(path);
      if (other == to->end() || other->second.size != file.size || other->second.checksum != file.checksum)
        fail(who + (other != to->end() ? " changed " : from == &before ? " removed " : " created ") + path);
    }
  }
}

void needs_durability(const Target& target) {
  if (target.declares(plugin::kCapVolatile))
    skip_not_offered("the plugin declares kCapVolatile, so it keeps no data");
}

void needs_simulated_disk(const Target& target) {
  needs_durability(target);
  if (target.declares(plugin::kCapOwnIo))
    skip("the plugin declares kCapOwnIo; only I/O through the host's Files can be simulated");
}

Subject::Subject(const Target& target, Disk disk)
    : capabilities_(target.capabilities), disk_(std::move(disk)), options_(target.options) {
  if (disk_.files) host_->offer<plugin::Files>(disk_.files.get());
  root_ = target.create(host_.get());
  engine_ = static_cast<plugin::Engine*>(root_->query(plugin::Engine::kId));
  require(engine_ != nullptr, "query(Engine::kId) returned null; the root object must return its Engine");
}

Subject::~Subject() { (void)close(); }

Status Subject::open(uint32_t keyspaces, bool read_only) {
  events_ = std::make_unique<Events>(when_durable);
  plugin::OpenInfo info;
  Lender lend;
  info.directory = lend.c_string(disk_.directory);
  info.keyspaces = keyspaces;
  info.read_only = read_only;
  info.options = lend(options_);  // again, as the server does
  Status s = engine_->open(info, events_.get(), store_.out());
  require(!s.ok() || store_, "open() returned ok without a store");
  require(!s.ok() || durable_mark() == 0, "durable_mark() must be 0 after open()");
  return screened(s);
}

Status Subject::close() {
  if (!store_) return Status();
  Status s = screened(store_->close());
  store_.reset();
  return s;
}

Status Subject::write(const Batch& batch, Mark mark) {
  Lender lend;
  std::vector<plugin::WriteOp> ops = view_of(batch, lend);
  return screened(store_->write({ops.data(), ops.size()}, mark));
}

Ref<plugin::ReadView> Subject::view() {
  Ref<plugin::ReadView> view;
  require_ok(store_->new_read_view(view.out()), "new_read_view()");
  require(view.get() != nullptr, "new_read_view() returned ok without a view");
  return view;
}

Mark Subject::durable_mark() {
  return no_block("durable_mark()", [this] { return store_->durable_mark(); });
}

Statistics Subject::statistics() {
  struct Sink final : plugin::StatisticsSink {
    void statistic(ByteView name, ByteView value) noexcept override {
      for (const ByteView part : {name, value}) require_no_secret(part, "a statistic");
      all.emplace(text(name), text(value));
    }
    Statistics all;
  } sink;
  store_->statistics(&sink);
  return sink.all;
}

uint64_t bytes_on_disk(const Subject& subject) {
  uint64_t sum = 0;
  for (const auto& [path, file] : list_files(subject.disk(), false))
    sum += std::min(file.size, file.allocated);
  return sum;
}

Status read_all(plugin::ReadView* view, Model* out) {
  for (uint32_t keyspace = 0; keyspace < kKeyspaces; ++keyspace) {
    Answers answers;
    plugin::ScanOptions options;
    options.keyspace = keyspace;
    Status s = view->scan(options, &answers);
    for (const auto& e : answers.entries) out->put(keyspace, e.key, e.value);
    if (!s.ok()) return s;
  }
  return Status();
}

void require_contents(plugin::ReadView* view, const Model& expected, const std::string& what) {
  Model found;
  require_ok(read_all(view, &found), "scan()");
  if (found != expected) fail(what + ": " + difference(found, expected));
}

uint64_t check_prefix(Subject* subject, uint64_t seed, uint64_t least, uint64_t most, uint64_t size_factor) {
  return check_prefix(subject, least, most,
                      [&](uint64_t n) { return model_after(seed, n, subject->delete_range(), size_factor); });
}

uint64_t check_prefix(Subject* subject, uint64_t least, uint64_t most,
                      const std::function<Model(uint64_t)>& model_of) {
  Model found;
  require_ok(read_all(subject->view().get(), &found), "scan()");
  const uint64_t n = found.applied();
  const std::string last = std::to_string(n);
  require(n >= least, "a write was lost: the store ends with batch " + last + ", but batch " +
                          std::to_string(least) + " was confirmed");
  require(n <= most,
          "the store holds batch " + last + ", but only " + std::to_string(most) + " were written");
  const Model expected = model_of(n);
  if (found != expected)
    fail("a batch is torn: the store must hold exactly the first " + last + " batches, but " +
         difference(found, expected));
  return n;
}

uint64_t in_parallel(uint64_t count, const std::function<bool(uint64_t)>& job) {
  constexpr int kFalse = 100, kTrue = 101;
  uint64_t successes = 0;
  std::vector<pid_t> children(kLanes - 1);  // by lane; 0: free
  const auto lane_of = [&](pid_t child) { return std::ranges::find(children, child) - children.begin(); };
  for (uint64_t started = 0, ended = 0; ended < count; ++ended) {
    for (; started < std::min(count, ended + children.size()); ++started) {
      const size_t lane = lane_of(0);
      children[lane] = fork();
      require(children[lane] >= 0, "the checker cannot start a process");
      if (children[lane] != 0) continue;
      prctl(PR_SET_PDEATHSIG, SIGKILL);
      use_lane(1 + lane);
      std::exit(job(started) ? kTrue : kFalse);
    }
    int status = 0;
    const size_t lane = lane_of(wait(&status));
    children.at(lane) = 0;
    use_lane(1 + lane);
    if (WIFSIGNALED(status)) fail(std::string("the plugin crashed: ") + strsignal(WTERMSIG(status)));
    // If the child has failed the check, its reason counts.
    require(WEXITSTATUS(status) == kFalse || WEXITSTATUS(status) == kTrue, "the plugin ended the process");
    if (WEXITSTATUS(status) == kTrue) ++successes;
  }
  use_lane(0);
  return successes;
}

}  // namespace quorate::check
