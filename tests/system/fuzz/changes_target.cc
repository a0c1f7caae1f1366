// Any bytes as a part of a change file: its container, its header, and its changes, which are then replayed.
#include <gtest/gtest.h>

#include "backup/replay.h"
#include "system/fuzz/target.h"
#include "tools/check/storage/fault_files.h"
#include "tools/ctl/archive/object.h"

namespace quorate::fuzz {
namespace {

namespace archive = ctl::archive;

std::vector<std::string> seeds() {
  const backup::ChangeBatch batch{{{2, 1, {{false, "a", "v", 2, 1, 7}, {false, "b", "", 2, 1, 0}}},
                                   {3, 2, {{true, "b"}}},
                                   {4, 2, {{false, "a", "w", 2, 2, 8}}}},
                                  {4, 1},
                                  3,
                                  3,
                                  {{7, 60}},
                                  {9},
                                  std::vector<int64_t>{7, 8},
                                  backup::StateRecords{{"auth/revision", "3"}, {"auth/user/u", "\x0a\x01u"}}};
  const archive::Header header{.name = "n", .end = batch.end, .bursts = {{3, 2, 1, "b"}}};
  std::string object;
  archive::ObjectWriter writer({}, header, [&](std::string_view bytes) { object += bytes; });
  writer.append(encode(batch));
  writer.finish();
  return {object, encode(header), encode(batch)};
}

void read_container(std::string_view input) {
  std::string body;
  try {
    archive::ObjectReader reader({}, [&](std::string_view bytes) { body += bytes; });
    reader.add(input.substr(0, input.size() / 2));
    reader.add(input.substr(input.size() / 2));
    EXPECT_EQ(reader.finish().name, "n") << "a changed object was accepted";
  } catch (const archive::BadObject& error) {
    EXPECT_STRNE(error.what(), "");
  }
  try {
    const std::string header = encode(archive::decode_header(input));
    EXPECT_EQ(encode(archive::decode_header(header)), header);
  } catch (const archive::BadObject& error) {
    EXPECT_STRNE(error.what(), "");
  }
}

// Whatever a replay accepts must give a database whose records a server loads.
void replay(const backup::ChangeBatch& batch) {
  std::string file, header;
  backup::BoltWriter writer(&file);
  writer.end_bucket("key");
  writer.end_bucket("meta");
  header = backup::BoltWriter::header(writer.finish());
  const auto files = plugin::make<test::FaultFiles>();
  files->put("/base", as_bytes(header + file));
  backup::Database base, result;
  ASSERT_TRUE(base.open(*files, "/base").ok());
  backup::Replay replay(base);
  ASSERT_TRUE(replay.scan_base().ok());
  if (!replay.scan(batch, batch.end.revision, true).ok()) return;
  for (const auto& [id, key] : replay.leases_without_ttl()) replay.set_ttl({id, 60});  // as a restore must
  file.clear();
  ASSERT_TRUE(
      replay.write_base([&](std::string_view bytes) { return file += bytes, plugin::Status(); }).ok());
  ASSERT_TRUE(replay.write(batch).ok() && replay.finish(&header).ok());
  files->put("/result", as_bytes(file.replace(0, header.size(), header)));
  ASSERT_TRUE(result.open(*files, "/result").ok());
  EXPECT_EQ(result.summary().revision, batch.end.revision);
  const backup::StateRecords none;
  EXPECT_TRUE(result.load({{}, &none, false, {}}, [](plugin::ByteView) { return plugin::Status(); }).ok());
}

// Mutations cannot pass the container's checks, so the input also stands for each part inside it.
void run(std::string_view input) {
  read_container(input);
  backup::ChangeBatch batch, again;
  if (!decode(input, &batch).ok()) return;
  EXPECT_TRUE(decode(encode(batch), &again).ok() && again == batch);
  replay(batch);
}

const Target kTarget{"changes", seeds, run, 20'000};
const Registered kRegistered(&kTarget);

}  // namespace
}  // namespace quorate::fuzz
