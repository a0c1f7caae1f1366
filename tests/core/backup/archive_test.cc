// The parts of `quoratectl backup` that need no server.
#include <gtest/gtest.h>

#include <random>

#include "support/process.h"
#include "tools/ctl/archive/restore.h"
#include "tools/ctl/archive/survey.h"
#include "tools/ctl/archive/times.h"

namespace quorate::ctl::archive {
namespace {

const Key kKey = key_from_secret(std::string(32, 'k'));

std::string seal(const Key& key, const std::string& body) {
  std::string object;
  ObjectWriter writer(key, {.name = "name", .end = {7}}, [&](std::string_view bytes) { object += bytes; });
  writer.append(body);
  writer.finish();
  return object;
}

std::string unseal(const Key& key, std::string_view object) {
  std::string body;
  ObjectReader reader(key, [&](std::string_view bytes) { body += bytes; });
  for (size_t at = 0; at < object.size(); at += 4099) reader.add(object.substr(at, 4099));
  EXPECT_EQ(reader.finish().end.revision, 7);
  return body;
}

TEST(ArchiveObject, EveryChangedByteAndEveryTruncationIsNoticed) {
  for (const Key& key : {Key(), kKey}) {
    const std::string object = seal(key, "some text");
    EXPECT_EQ(unseal(key, object), "some text");
    EXPECT_EQ(object.find("some text") == object.npos, !key.empty());
    EXPECT_THROW(unseal(key, object + "x"), BadObject);
    for (size_t at = 0; at < object.size(); ++at) {
      std::string changed = object;
      changed[at] ^= 4;
      EXPECT_THROW(unseal(key, changed), BadObject) << at;
      EXPECT_THROW(unseal(key, object.substr(0, at)), BadObject) << at;
    }
  }
}

TEST(ArchiveObject, NeedsItsKey) {
  std::mt19937 random(1);
  std::string body(2 << 20, 0);
  for (char& byte : body) byte = static_cast<char>(random());
  EXPECT_TRUE(unseal(kKey, seal(kKey, body)) == body);
  EXPECT_THROW(unseal({}, seal(kKey, "x")), WrongKey);
  EXPECT_THROW(unseal(kKey, seal({}, "x")), WrongKey);
  EXPECT_THROW(unseal(key_from_secret(std::string(32, 'x')), seal(kKey, "x")), WrongKey);
}

TEST(ArchiveObject, TheLargestHeaderFitsIntoTheFirstRead) {
  Header header{std::string(60, 'n'), std::string(32, 'p'), INT64_MAX, {INT64_MAX, INT64_MAX}};
  header.digests.resize(backup::ChangeAssembler::kMaxDigests * backup::ChangeAssembler::kDigestBytes);
  header.snapshot = header.name;
  header.bursts.assign(kMaxBursts, {INT64_MAX, INT64_MAX, INT64_MAX, std::string(kMaxBurstPrefix, 'x')});
  EXPECT_LT(encode(header).size() + 1024, kMaxHeaderBytes);
}

// testdata/continuous-1 is an encrypted backup in format version 1. Never record it again.
TEST(ArchiveObject, VersionOneCanBeRestored) {
  const test::TempDir folder;
  const Archive archive{open_directory(QUORATE_SOURCE_DIR "/tests/core/backup/testdata/continuous-1", false),
                        kKey, folder.path()};
  const Timeline timeline = archive.timelines().at(0);
  const Restored result = verify(archive, timeline, timeline.snapshots.begin()->first);
  EXPECT_EQ(result.revision, 6);
  EXPECT_EQ(result.keys, 2u);
  EXPECT_EQ(result.changes, 4u);
}

TEST(ArchiveDirectory, APartialFileIsRemovedUnlessItsWriterLives) {
  const test::TempDir folder;
  const std::unique_ptr<Store> store = open_directory(folder.path(), true);
  const std::unique_ptr<Upload> upload = store->create("timeline-1/full/x");
  test::write_text(folder / ".quorate-part-killed", "half");
  open_directory(folder.path(), true);
  EXPECT_EQ(test::read_text(folder / ".quorate-part-killed"), "");
  EXPECT_TRUE(upload->commit());
}

TEST(ArchiveTimes, AreReadAsPeopleWriteThem) {
  constexpr int64_t kNoon = 1772366400 * kSecond;  // 2026-03-01 12:00 UTC
  setenv("TZ", "CET-1CEST,M3.5.0,M10.5.0/3", 1);
  tzset();
  for (const char* text : {"2026-03-01T12:00:00Z", "2026-03-01t12:00:00.000z", "2026-03-01T07:00:00-05:00",
                           "2026-03-01 13:00", " 2026-03-01 13:00:00\r\n", "2026-03-01 12:00 UTC", "now"})
    EXPECT_EQ(parse_time(text, kNoon), kNoon) << text;
  for (const char* text : {"90m ago", "1h30m ago", "90 minutes ago", "1 hour 30 min ago", "5400s ago"})
    EXPECT_EQ(parse_time(text, kNoon), kNoon - 5400 * kSecond) << text;
  EXPECT_EQ(parse_time("2 days ago", kNoon), kNoon - 172800 * kSecond);
  EXPECT_EQ(parse_time("2026-03-01T12:00:00.25Z", 0), kNoon + kSecond / 4);
  for (const char* text :
       {"", "ago", "10 ago", "-5m ago", "14:05", "2026-03-01", "2026-02-30 12:00", "2026-03-29 02:30",
        "2026-03-01 12:00 PST", "2026-03-01 2:05 pm", "9999-01-01 00:00"})
    EXPECT_THROW(parse_time(text, kNoon), Failure) << text;
  setenv("TZDIR", "/nonexistent", 1);
  for (const char* zone : {"Asia/Beijing", ":Europe/Berlin", "Etc/GMT+8"}) {
    setenv("TZ", zone, 1);
    EXPECT_THROW(parse_time("2026-03-01 12:00", 0), Failure) << zone;
    EXPECT_EQ(parse_time("2026-03-01T20:00:00+08:00", 0), kNoon);
  }
  setenv("TZ", "Etc/UTC", 1);
  EXPECT_EQ(parse_time("2026-03-01 12:00", 0), kNoon);
  unsetenv("TZDIR");
  unsetenv("TZ");
  tzset();
  EXPECT_EQ(format_time(kNoon), "2026-03-01T12:00:00.000Z");
  EXPECT_EQ(format_time(kNoon + 1), "2026-03-01T12:00:00.001Z");
}

TEST(ArchiveBursts, AMassDeleteStandsOutFromSteadyDeletes) {
  backup::ChangeBatch batch;
  for (int64_t revision = 1; revision <= 100; ++revision) {
    backup::ChangedRevision& changed = batch.revisions.emplace_back();
    changed = {revision, revision * kSecond / 4, {{true, "/events/x"}}};
    if (revision == 31) changed.events.assign(500, {true, "/pods/a"});
    if (revision >= 61 && revision < 81)
      changed.events.assign(20, {true, "/jobs/" + std::to_string(revision)});
  }
  const std::vector<Burst> bursts = largest_bursts(bursts_of(batch), 2);
  ASSERT_EQ(bursts.size(), 2u);
  EXPECT_EQ(bursts[0].revision, 31);
  EXPECT_EQ(bursts[0].prefix, "/pods/a");
  EXPECT_EQ(bursts[1].revision, 61);
  EXPECT_EQ(bursts[1].deletes, 400);
  EXPECT_EQ(bursts[1].prefix, "/jobs/");
}

}  // namespace
}  // namespace quorate::ctl::archive
