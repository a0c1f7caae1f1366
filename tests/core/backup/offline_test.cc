// The commands that work on a stopped member's directory or on a file.
#include "core/backup/continuous.h"

namespace quorate::test::continuous {
namespace {

Ended offline(const std::string& line) { return run({quorate::split(kCtl + " " + line, ' ')}, kWait); }

std::map<std::string, size_t> contents_of(const std::string& folder) {
  std::map<std::string, size_t> hashes;
  for (const auto& entry : fs::recursive_directory_iterator(folder))
    hashes[entry.path()] = entry.is_regular_file() ? std::hash<std::string>()(read_text(entry.path())) : 0;
  return hashes;
}

void write_history(const Server& server) {
  for (const char* line :
       {"put a 1", "put b 1", "put c 1", "put a 2", "del b", "put c 2", "put d 1", "compact 6"})
    ASSERT_EQ(ctl_at(server.endpoint(), line).code, 0) << line;
}

TEST(Offline, ASurvivorIsSavedWithoutQuorumOrLoginAndStaysUnchanged) {
  const TempDir folder;
  Cluster cluster(
      quorate(),
      {{.flags = {"--wal-dir=" + folder / "wal"}}, {.engine = "storage-memory"}, {.engine = "storage-lmdb"}});
  ASSERT_TRUE(cluster.start()) << cluster.log();
  const client::Client client = connect(cluster.endpoints());
  write_history(cluster[0]);
  for (int round = 0; round < 200; ++round) {
    std::vector<client::Op> puts;
    while (puts.size() < 100)
      puts.push_back(client::Op::put("many/" + to_string(round) + "/" + to_string(puts.size()), "v"));
    ASSERT_TRUE(client.txn({.then = puts}).ok());
  }
  ASSERT_TRUE(client.del(KeyRange::prefix("many/1")).ok());
  ASSERT_TRUE(client.put("leased", "v", {.lease = client.grant(std::chrono::seconds(900))->id}).ok());
  const Keys keys = keys_of(*client.get(KeyRange::prefix("")));
  ASSERT_EQ(ctl_at(cluster[0].endpoint(), "user add root:pw").code, 0);
  ASSERT_EQ(ctl_at(cluster[0].endpoint(), "auth enable").code, 0);
  const std::string file = folder / "saved.db", save = "snapshot save " + file + " --data-dir=";
  EXPECT_TRUE(has(offline(save + cluster[0].data_dir()).err, "stop the member first"));
  EXPECT_TRUE(has(offline(save + folder.path()).err, "there is no member's data"));
  for (size_t i = 0; i < 3; ++i) ASSERT_EQ(ctl_at(cluster[i].endpoint(), "--user=root:pw get a").code, 0);
  for (size_t i = 0; i < 3; ++i) {
    cluster[i].kill9();
    const auto before = contents_of(cluster[i].data_dir());
    const Ended ended = offline(save + cluster[i].data_dir());
    ASSERT_EQ(ended.code, 0) << ended.err;
    EXPECT_FALSE(has(ended.err, "Warning")) << ended.err;
    EXPECT_TRUE(keys_in_file(file) == keys) << i;
    EXPECT_EQ(contents_of(cluster[i].data_dir()), before);
  }
  EXPECT_EQ(std::distance(fs::directory_iterator(folder.path()), {}), 2) << "the log and the snapshot";
  fs::copy(cluster[0].data_dir(), folder / "copy", fs::copy_options::recursive);
  EXPECT_TRUE(has(offline(save + folder / "copy").err, "name the log that belongs to it"));
  EXPECT_EQ(offline(save + folder / "copy --wal-dir=" + folder / "wal").code, 0);
  Server restored(quorate(), {.flags = {"--restore-from=" + file}});
  restored.launch();
  EXPECT_TRUE(
      wait_until(kWait, [&] { return ctl_at(restored.endpoint(), "--user=root:pw get a").out == "a\n2\n"; }));
  EXPECT_NE(ctl_at(restored.endpoint(), "get a").code, 0);
}

TEST(Offline, ADamagedLastBatchIsNamed) {
  Server server(quorate());
  ASSERT_TRUE(server.start());
  ASSERT_EQ(ctl_at(server.endpoint(), "put key last-value").code, 0);
  server.kill9();
  for (const auto& entry : fs::directory_iterator(server.data_dir() + "/member/wal")) {
    std::string bytes = read_text(entry.path());
    const size_t value = bytes.find("last-value");
    if (value == bytes.npos) continue;
    // Also the mark that an idle member writes after its last batch.
    std::fill(bytes.begin() + static_cast<ptrdiff_t>(value), bytes.end(), '\0');
    write_text(entry.path(), bytes);
  }
  const Ended ended =
      offline("snapshot save " + server.folder() + "/saved.db --data-dir=" + server.data_dir());
  EXPECT_TRUE(has(ended.err, "incomplete last batch")) << ended.err;
}

TEST(Offline, AnIntactEngineIsSalvagedFromBesideADamagedOrLostLog) {
  Server server(quorate());
  ASSERT_TRUE(server.start());
  const client::Client client = connect({server.endpoint()});
  for (int i = 0; i < 50; ++i) ASSERT_TRUE(client.put("key" + to_string(i), "value" + to_string(i)).ok());
  const Keys keys = keys_of(*client.get(KeyRange::prefix("")));
  server.stop();
  const std::string wal = server.data_dir() + "/member/wal", file = server.folder() + "/saved.db",
                    save = "snapshot save " + file + " --data-dir=" + server.data_dir();
  std::string bytes = read_text(wal + "/0000000000000001.wal");
  bytes.at(bytes.find("value25")) ^= 1;
  write_text(wal + "/0000000000000001.wal", bytes);
  for (const char* cause : {"log is damaged", "no write-ahead log"}) {
    const Ended refused = offline(save);
    EXPECT_TRUE(has(refused.err, cause) && has(refused.err, wal) && has(refused.err, "--salvage"))
        << refused.err;
    EXPECT_FALSE(fs::exists(file));
    const Ended saved = offline(save + " --salvage");
    EXPECT_TRUE(has(saved.out, "Salvaged up to revision 51") && has(saved.out, cause))
        << saved.out << saved.err;
    EXPECT_TRUE(keys_in_file(file) == keys);
    fs::remove(file);
    fs::remove_all(wal);
  }
}

TEST(Offline, ASeparateLogIsSavedWhenTheEngineIsLost) {
  const TempDir folder;
  Server server(quorate(), {.flags = {"--wal-dir=" + folder / "wal"}});
  ASSERT_TRUE(server.start());
  ASSERT_TRUE(connect({server.endpoint()}).put("key", "value").ok());
  server.stop();
  ASSERT_GT(fs::remove_all(server.data_dir() + "/member/rocksdb-0000000000000001"), 0u);
  const Ended ended = offline("snapshot save " + folder / "saved.db --data-dir=" + server.data_dir());
  ASSERT_EQ(ended.code, 0) << ended.err;
  EXPECT_EQ(keys_in_file(folder / "saved.db").size(), 1u);
}

TEST(Offline, AFileFromStandardOutputHasTheServersHash) {
  Server server(source_kind());
  ASSERT_TRUE(server.start());
  write_history(server);
  const std::string file = server.folder() + "/saved.db";
  write_text(file, ctl_at(server.endpoint(), "snapshot save -").out);
  EXPECT_EQ(offline("snapshot status " + file).code, 0);
  const std::string command = "hashkv -w json " + file;
  for (const std::string revision : {" --rev=0", " --rev=6", " --rev=7"}) {
    // For the compacted revision, a running etcd returns the hash that it took before the compaction.
    if (revision == " --rev=6" && !source_kind().ours) continue;
    const auto live =
        nlohmann::json::parse(ctl_at(server.endpoint(), "endpoint hashkv -w json" + revision).out);
    EXPECT_EQ(nlohmann::json::parse(offline(command + revision).out)["hash"], live[0]["HashKV"]["hash"]);
  }
  EXPECT_TRUE(has(offline(command + " --rev=3").err, "compacted"));
  server.stop();
  EXPECT_EQ(offline("hashkv -w json " + server.data_dir() + "/member/snap/db").out, offline(command).out);
}

TEST(Offline, DefragmentationFreesSpace) {
  Server server(quorate(), {.engine = "storage-lmdb"});
  ASSERT_TRUE(server.start());
  const client::Client client = connect({server.endpoint()});
  for (int i = 0; i < 20; ++i) ASSERT_TRUE(client.put("key", std::string(1 << 20, 'x')).ok());
  ASSERT_TRUE(client.compact(client.put("key", "last")->revision).ok());
  const std::string command = "defrag --data-dir=" + server.data_dir();
  EXPECT_TRUE(has(offline(command).err, "must be stopped"));
  fs::create_symlink(kCtl, server.folder() + "/etcdutl");
  EXPECT_TRUE(has(run({{server.folder() + "/etcdutl", "defrag", "--endpoints=" + server.endpoint()}}).err,
                  "needs --data-dir"));
  server.stop();
  const std::string file = server.data_dir() + "/member/lmdb-0000000000000001/data.mdb";
  ASSERT_GT(fs::file_size(file), 10u << 20);
  const Ended ended = offline(command);
  ASSERT_EQ(ended.code, 0) << ended.err;
  EXPECT_LT(fs::file_size(file), 2u << 20);
  ASSERT_TRUE(server.start());
  EXPECT_EQ(ctl_at(server.endpoint(), "get key").out, "key\nlast\n");
}

TEST(Offline, AMemberRestartsAfterItsSnapshotFileWasDeleted) {
  Server source(quorate());
  ASSERT_TRUE(source.start());
  const std::string folder = source.folder() + "/seed", file = folder + "/saved.db";
  for (const Words& more : {Words{}, Words{"--standby-of=" + source.client_url()}}) {
    fs::create_directory(folder);
    ASSERT_EQ(ctl_at(source.endpoint(), "snapshot save " + file).code, 0);
    Server server(quorate(), {.flags = more});
    server.setup().flags.push_back("--restore-from=" + file);
    ASSERT_TRUE(server.start()) << server.log();
    ASSERT_EQ(ctl_at(server.endpoint(), "put later v").code, 0);
    server.stop();
    fs::remove_all(folder);
    ASSERT_TRUE(server.start()) << server.log();
    EXPECT_TRUE(has(server.log(), "not restoring"));
    EXPECT_EQ(ctl_at(server.endpoint(), "get later").out, "later\nv\n");
    server.stop();
    server.setup().flags.back() += ".other";
    EXPECT_FALSE(server.start());
  }
}

TEST(Offline, AnImportedMemberStartsAfterEtcdsOwnDefragmentation) {
  const bool is_new = !source_kind().ours;
  ServerKind program = is_new ? etcd_371() : etcd_34();
  if (program.binary.empty()) GTEST_SKIP() << "needs etcd 3.4 or 3.7.1";
  const std::string tool = fs::path(program.binary).parent_path() / (is_new ? "etcdutl" : "etcdctl");
  Server server(program);
  ASSERT_TRUE(server.start());
  write_history(server);
  server.stop();
  program = quorate();
  ASSERT_TRUE(server.start()) << server.log();
  ASSERT_EQ(ctl_at(server.endpoint(), "put later v").code, 0);
  server.stop();
  ASSERT_EQ(run({{tool, "defrag", "--data-dir", server.data_dir()}}).code, 0);
  EXPECT_TRUE(has(offline("hashkv " + server.data_dir()).out, ", 9, 6"));
  ASSERT_TRUE(server.start()) << server.log();
  EXPECT_EQ(ctl_at(server.endpoint(), "get later").out, "later\nv\n");
}

}  // namespace
}  // namespace quorate::test::continuous
