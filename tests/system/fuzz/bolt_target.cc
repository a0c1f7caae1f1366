// Any bytes as an etcd database: opened, summed up, and loaded as a restore does it.
#include <gtest/gtest.h>

#include "backup/database.h"
#include "snapshot/loader.h"
#include "system/fuzz/target.h"
#include "tools/check/storage/fault_files.h"

namespace quorate::fuzz {
namespace {

constexpr size_t kPage = backup::BoltWriter::kPageBytes;
constexpr size_t kKept = 256;

// An input gives the first kKept bytes of each page, and zeros fill the rest. So mutations hit structure and
// not padding, and libFuzzer's short inputs make files of many pages.
std::string expand(std::string_view input) {
  std::string file;
  for (size_t at = 0; at < input.size() && file.size() < 256 * kPage; at += kKept) {
    file += input.substr(at, kKept);
    file.resize((at / kKept + 1) * kPage);
  }
  return file;
}

// The root page of etcd's eleven buckets would not fit into kKept bytes.
std::string seed(bool small_buckets, size_t value_bytes) {
  std::string body;
  backup::BoltWriter writer(&body);
  for (int64_t revision = 2; revision < 5; ++revision) {
    const bool tombstone = revision == 4;
    const std::string value(value_bytes, '\0');
    const mvcc::KeyValueView kv = tombstone ? mvcc::KeyValueView{.key = "k"}
                                            : mvcc::KeyValueView{"k", value, 2, revision, revision - 1, 0};
    writer.put(as_text(mvcc::RecordKey({revision, 0}, tombstone).view()), as_text(mvcc::encode(kv).view()));
  }
  writer.end_bucket("key");
  writer.put("finishedCompactRev", as_text(mvcc::RecordKey({2, 0}, false).view()));
  writer.end_bucket("meta");
  if (small_buckets) {
    writer.put(std::string("\0\0\0\0\0\0\0\7", 8), "\x08\x07\x10\x3c");
    writer.end_bucket("lease");
    writer.put("u", "\x0a\x01u");
    writer.end_bucket("authUsers");
    writer.put("1", "\x0a\x01n\x12\x01v");
    writer.end_bucket("quorate");
  } else {
    writer.put("1", R"({"id":1,"peerURLs":["http://a:1"],"name":"\u0041","clientURLs":null})");
    writer.end_bucket("members");
    writer.put("\x08\x01\x10\x01", "");
    writer.end_bucket("alarm");
  }
  const backup::BoltLayout layout = writer.finish();
  const std::string file = backup::BoltWriter::header(layout) + body;
  std::string input;
  for (size_t at = 0; at < file.size(); at += kPage) input += file.substr(at, kKept);
  return input;
}

// Large values make a branch and nodes of several pages.
std::vector<std::string> seeds() { return {seed(true, 3), seed(false, 0), seed(false, 20300)}; }

void run(std::string_view input) {
  const auto files = plugin::make<test::FaultFiles>();
  files->put("/db", as_bytes(expand(input)));
  backup::Database database;
  if (const plugin::Status status = database.open(*files, "/db"); !status.ok()) {
    EXPECT_NE(status.text_size(), 0u);
    return;
  }
  SnapshotStatus figures;
  const bool whole = database.status(&figures).ok();
  (void)database.bolt().for_each(backup::kMembersBucket, [](std::string_view, std::string_view json) {
    backup::Member member;
    (void)backup::parse_member(json, &member);
    return plugin::Status();
  });
  backup::StateRecords records;
  if (!backup::read_state_records(database.bolt(), &records).ok()) return;
  mvcc::State state;
  state.revision = database.summary().revision;
  state.compacted = database.summary().compacted;
  snapshot::Loader loader(nullptr);
  const plugin::Status loaded = database.load({state, &records, true, {}}, [&](plugin::ByteView chunk) {
    plugin::Status status = loader.add(chunk);
    EXPECT_TRUE(status.ok()) << "the stream that was made is refused: " << status.text();
    return status;
  });
  EXPECT_TRUE(loaded.ok() || !whole) << loaded.text();
  EXPECT_EQ(loaded.ok(), loader.complete());
}

const Target kTarget{"bolt", seeds, run, 5'000};
const Registered kRegistered(&kTarget);

}  // namespace
}  // namespace quorate::fuzz
