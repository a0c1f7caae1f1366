// `quorate-bench compare` as its users run it. The tests assert on output and files, never on speed.
#include <linux/magic.h>
#include <sys/vfs.h>

#include <cmath>
#include <csignal>

#include "bench_program.h"

namespace quorate::test::bench_program {
namespace {

class Compare : public testing::Test {
 protected:
  Compare() { fs::create_directory(work_); }

  Command command(const std::string& words) const {
    return command_of(kBench, format("compare --work-dir=%s --out=%s --rounds=1 --settle=0 --scale=0.004 %s",
                                     work_.c_str(), out_.c_str(), words.c_str()));
  }
  json manifest() const { return json::parse(read_text(out_ + "/manifest.json")); }

  // The first round's figure of that name in results.csv; NaN if there is none.
  double figure(const std::string& id) const {
    const std::string csv = read_text(out_ + "/results.csv"), row = ",1," + id + ",";
    const size_t at = csv.find(row);
    return at == csv.npos ? std::nan("") : std::stod(csv.substr(at + row.size()));
  }

  // The processes that were given a data directory in the work directory.
  size_t servers() const {
    size_t count = 0;
    for (const fs::directory_entry& entry : fs::directory_iterator("/proc"))
      count += bench::read_file(entry.path() / "cmdline").find("--data-dir=" + work_) != std::string::npos;
    return count;
  }

  const TempDir dir_;
  const std::string work_ = dir_ / "work", out_ = dir_ / "out";
};

TEST_F(Compare, MeasuresEachWatchReplay) {
  const Ended ended = run(command("--engines=rocksdb --restart=false --workloads=watch-replay"), kLimit);
  ASSERT_EQ(ended.code, 0) << ended.out << ended.err;
  const std::string csv = read_text(out_ + "/results.csv");
  for (const auto& [name, events] :
       {std::pair("key", 10), {"prefix", 160}, {"all", 400}, {"prevkv", 400}, {"hot-key", 10}}) {
    EXPECT_CONTAINS(csv, format(R"("replay-%s","rocksdb",1,events_per_replay,%d,)", name, events));
    EXPECT_CONTAINS(csv, format(R"("replay-%s","rocksdb",1,server_cpu_us,)", name));
  }
}

TEST_F(Compare, RunsEveryDurableEngineAndEtcdInAlternatingOrder) {
  write_text(work_ + "/mine", "kept");
  Command compare = command("--rounds=2 --no-cache --etcd=" + etcd_binary());
  compare.argv.emplace_back("--custom=small=get --keys=100000 --total=10000 --tls");
  compare.env = {"ETCD_WAL_DIR=" + dir_ / "wal"};
  const Ended ended = run(compare, kLimit);
  ASSERT_EQ(ended.code, 0) << ended.out << ended.err;
  const json all = manifest();
  std::vector<std::string> names;
  for (const json& server : all["servers"]) names.push_back(server["name"]);
  EXPECT_EQ(names, (std::vector<std::string>{"etcd", "rocksdb", "leveldb", "lmdb"}));
  std::vector<int> order;
  for (const json& trial : all["workloads"][0]["runs"]) order.push_back(trial["server"]);
  EXPECT_EQ(order, (std::vector{0, 1, 2, 3, 3, 2, 1, 0}));
  EXPECT_EQ(all["servers"][1]["flags"].back(), "--cache-bytes=0");
  EXPECT_CONTAINS(all["servers"][0]["version"].dump(), "etcd Version");
  EXPECT_CONTAINS(all["environment"]["kernel"].dump(), "Linux");
  const std::string csv = read_text(out_ + "/results.csv");
  for (const char* figure : {"ops_per_s", "p99_ms", "server_cpu_us", "loop_cpu_us", "cores", "memory_mib",
                             "disk_mib", "restart_s"})
    EXPECT_CONTAINS(csv, format("\"small\",\"lmdb\",2,%s,", figure));
  EXPECT_CONTAINS(read_text(out_ + "/report.html"), "\"name\":\"leveldb\"");
  for (const char* row :
       {R"("rocksdb",1,engine_lookups_percent,100,)", R"("rocksdb",1,read_amplification,)",
        R"("etcd",1,engine_disk_mib,)", R"("etcd",1,compaction_s,)", R"("lmdb",1,compaction_s,)"})
    EXPECT_CONTAINS(csv, row);
  EXPECT_EQ(csv.find(R"("lmdb",1,read_amplification)"), csv.npos);
  EXPECT_CONTAINS(csv, R"("rocksdb",1,restart_read_mib,)");
  EXPECT_EQ(csv.find(R"("etcd",1,restart_read_mib)"), csv.npos);
  EXPECT_CONTAINS(ended.out, "lmdb: storage-lmdb 1.0.0, library 0.9.");
  for (const char* option : {"compression=lz4", "compression=none", "max_readers=4096"})
    EXPECT_CONTAINS(ended.out, option);
  EXPECT_CONTAINS(all["workloads"][0]["runs"][3]["engine_statistics"].dump(), "tree_bytes");
  EXPECT_FALSE(fs::exists(dir_ / "wal"));
  EXPECT_TRUE(fs::remove(work_ + "/mine"));
  EXPECT_TRUE(fs::is_empty(work_));
  EXPECT_EQ(servers(), 0u);
}

class CompareSnapshot : public Compare {
 protected:
  // With all that must not disturb the load: a revision above the request limits, a lease, and
  // authentication.
  void save(const std::string& binary, bool compacts) const {
    const Member member(binary, "--bcrypt-cost=4");
    EXPECT_EQ(run_bench("put --total=300 --key-space-size=300 --sequential-keys --clients=50 --endpoints=" +
                        member.url())
                  .code,
              0);
    const auto ctl = [&](const std::string& words) {
      const Ended ended = member.ctl(words);
      EXPECT_EQ(ended.code, 0) << words << ended.err;
      return ended.out;
    };
    EXPECT_EQ(ctl("del --from-key !"), "300\n");
    for (const char* key : {"a", "b", "a"}) ctl(format("put /canary/%s canary", key));
    ctl("put /canary/leased canary --lease=" + bench::split(ctl("lease grant 60"), ' ').at(1));
    if (compacts) ctl("compaction 306");
    for (const char* words : {"user add root:canary", "auth enable"}) ctl(words);
    ctl("--user=root:canary snapshot save " + file_);
  }
  Ended compare(const std::string& flags) const {
    return run(
        command(format("--from-snapshot=%s --duration=1s --warmup=0 %s", file_.c_str(), flags.c_str())),
        kLimit);
  }

  const std::string file_ = dir_ / "saved.db";
};

TEST_F(CompareSnapshot, ReplaysAndReadsTheDataAndRevealsNoneOfIt) {
  save(etcd_binary(), false);
  const Ended ended = compare(
      "--workloads=snapshot-replay,snapshot-space,snapshot-get-cold,snapshot-list-uncached --restart=false "
      "--engines=" QUORATE_BINARY_DIR "/lib/quorate/plugins/libstorage-lmdb.so --etcd=" +
      etcd_binary());
  ASSERT_EQ(ended.code, 0) << ended.out << ended.err;
  for (const char* text : {"305 revisions", "1 revision(s) of over 128 changes", "repeats often"})
    EXPECT_CONTAINS(ended.out, text);
  for (const char* text : {"reading the snapshot: ", "are made up", "letting etcd rewrite"})
    EXPECT_CONTAINS(ended.err, text);
  for (const char* row :
       {R"("snapshot-replay","etcd",1,history_passes,)", R"("snapshot-replay","lmdb",1,restore_s,)",
        R"(uncached","lmdb",1,engine_lookups_percent,100,)", R"(space","etcd",1,history_passes,5,)",
        R"(space","lmdb",1,history_passes,5,)", R"(space","lmdb",1,live_mib,)",
        R"(cold","etcd",1,device_read_kib,)"})
    EXPECT_CONTAINS(read_text(out_ + "/results.csv"), row);
  EXPECT_EQ(read_text(out_ + "/results.csv").find(R"(replay","lmdb",1,live_mib,)"), std::string::npos);
  EXPECT_EQ(manifest()["data_profile"][0], json({{"id", "keys"}, {"label", "Keys"}, {"value", 3}}));
  for (const fs::directory_entry& file : fs::recursive_directory_iterator(out_))
    EXPECT_EQ(bench::read_file(file.path()).find("canary"), std::string::npos) << file;
  EXPECT_TRUE(fs::is_empty(work_));
}

TEST_F(CompareSnapshot, RefusesDamageAndNeedsNoHistory) {
  save(kQuorate, true);
  const std::string intact = read_text(file_);
  std::string changed = intact;
  changed[changed.find("canary")] = 'C';
  for (const std::string& bytes : {changed, intact.substr(0, intact.size() / 2), std::string()}) {
    write_text(file_, bytes);
    const Ended refused = compare("--engines=rocksdb");
    EXPECT_EQ(refused.code, 1);
    EXPECT_CONTAINS(refused.err, "cannot use the snapshot");
    EXPECT_TRUE(fs::is_empty(work_) && !fs::exists(out_));
  }
  write_text(file_, intact);
  const Ended ended = compare("--engines=rocksdb --members=3 --workloads=snapshot-replay,snapshot-get");
  ASSERT_EQ(ended.code, 0) << ended.out << ended.err;
  EXPECT_CONTAINS(ended.err, "no history to replay");
  EXPECT_CONTAINS(read_text(out_ + "/results.csv"), R"("snapshot-get","rocksdb",1,restart_s,)");
  EXPECT_CONTAINS(run_bench("compare --workloads=snapshot").err, "needs --from-snapshot");
  EXPECT_EQ(run_bench("snapshot-replay").code, 2);
}

TEST_F(CompareSnapshot, ItsServersListenOnlyInAPrivateDirectory) {
  save(kQuorate, false);
  Process tool(
      command("--engines=lmdb --members=3 --workloads=snapshot-get --duration=10m --from-snapshot=" + file_),
      dir_ / "tool");
  std::vector<fs::path> sockets;
  ASSERT_TRUE(wait_until(kLimit, [&] {
    sockets.clear();
    std::error_code error;  // the servers remove files meanwhile
    for (fs::recursive_directory_iterator entry(work_, error), end; entry != end; entry.increment(error))
      if (entry->is_socket(error)) sockets.push_back(entry->path());
    return sockets.size() == 6;
  })) << tool.err();
  EXPECT_EQ(fs::status(sockets[0].parent_path()).permissions(), fs::perms::owner_all);
  tool.signal(SIGINT);
  EXPECT_EQ(tool.wait(kLimit), 128 + SIGINT);
}

TEST_F(CompareSnapshot, WarnsOfAHistoryThatChangesNothing) {
  const Member member(kQuorate);
  for (const char* words : {"put a v", "put b v", "compaction 3", "del a"})
    ASSERT_EQ(member.ctl(words).code, 0);
  ASSERT_EQ(member.ctl("snapshot save " + file_).code, 0);
  EXPECT_CONTAINS(compare("--engines=lmdb --workloads=snapshot-replay --restart=false").out,
                  "100 % of the revisions deleted keys");
}

// Run by scripts/soak.d/75-engines.
TEST_F(CompareSnapshot, BenchmarkMemoryWithTwoGigabytes) {
  {
    const Member member(kQuorate, "--quota-backend-bytes=8000000000");
    for (const char* keys :
         {"--keys=1500000 --val-size=1000", "--keys=500 --val-size=1000000 --prefix=/large/"})
      ASSERT_EQ(run_bench(format("get --total=1 %s --endpoints=%s", keys, member.url().c_str())).code, 0);
    ASSERT_EQ(
        run({{find_program("etcdctl"), "--endpoints=" + member.url(), "snapshot", "save", file_}}, kLimit)
            .code,
        0);
  }
  ASSERT_GT(fs::file_size(file_), 2'000'000'000u);
  Process tool(
      command("--engines=rocksdb --workloads=snapshot-replay,snapshot-list --from-snapshot=" + file_),
      dir_ / "tool");
  uint64_t peak_kib = 0;
  std::optional<int> code;
  while (!(code = tool.wait(Millis(50)))) {
    const std::string peak =
        bench::field_of(bench::read_file(format("/proc/%d/status", tool.pid())), "VmHWM");
    if (!peak.empty()) peak_kib = std::stoull(peak);
  }
  std::cout << tool.err() << tool.out() << "peak: " << peak_kib / 1024 << " MiB\n";
  EXPECT_EQ(code, 0);
  EXPECT_TRUE(peak_kib > 0 && peak_kib < 512 << 10);
}

TEST_F(Compare, RunsThreeMembersWithOptionsAndTransports) {
  const Ended ended =
      run(command("--members=3 --engines=rocksdb:compression=lz4:open_files=100 --transports=tcp "
                  "--workloads=kubernetes --scale=0.01"),
          kLimit);
  ASSERT_EQ(ended.code, 0) << ended.out << ended.err;
  EXPECT_CONTAINS(ended.out, "rocksdb:compression=lz4:open_files=100 tcp");
  EXPECT_CONTAINS(ended.out, "Space amplification");
}

TEST_F(Compare, RunsALargeStoreForEachValueOfAFlag) {
  const Ended ended = run(command("--engines=rocksdb --vary=--index-records=off,on --workloads=large-store "
                                  "--scale=0.0002 --duration=200ms --warmup=0"),
                          kLimit);
  ASSERT_EQ(ended.code, 0) << ended.out << ended.err;
  EXPECT_EQ(manifest()["servers"][1]["flags"].back(), "--index-records=on");
  const std::string csv = read_text(out_ + "/results.csv");
  for (const char* figure :
       {"restart_read_mib", "join_p99_ms", "hashkv_s", "compact_s", "backup_mib", "restore_s"})
    EXPECT_CONTAINS(csv, format("\"large-store\",\"rocksdb index-records=off\",1,%s,", figure));
  EXPECT_EQ(servers(), 0u);
}

TEST_F(Compare, GrowthRunsEveryStepOfAStoresLife) {
  const Ended ended = run_bench(
      "growth --engines=rocksdb --dimensions=leases,watches --scale=0.005 --settle=0 "
      "--work-dir=" +
      work_);
  ASSERT_EQ(ended.code, 0) << ended.out << ended.err;
  for (const char* text : {"rocksdb, leases: 100 keys", "\nwatch ", "\nlist ", "\njoin ", "\nkill and start ",
                           "\ndelete ", "\nidle ", "faster than the job: "})
    EXPECT_CONTAINS(ended.out, text);
  EXPECT_TRUE(fs::is_empty(work_));
  EXPECT_EQ(servers(), 0u);
  EXPECT_CONTAINS(run_bench("growth --dimensions=size").err, "unknown dimension 'size'");
}

TEST_F(Compare, ListsAllPodsBesideTheKubernetesMix) {
  Command compare = command("--engines=rocksdb --restart=false --scale=1 --warmup=0");
  compare.argv.emplace_back(
      "--custom=pods=kubernetes --pods=1200 --nodes=10 --watchers=3 --list-interval=1ms --list-streams "
      "--total=2000");
  const Ended ended = run(compare, kLimit);
  ASSERT_EQ(ended.code, 0) << ended.out << ended.err;
  EXPECT_GE(figure("full_lists"), 2);
  EXPECT_GT(figure("longest_streamed_list_s"), 0);
}

TEST_F(Compare, ReportsEachOfAFewCompactions) {
  Command compare = command("--rounds=1 --engines=rocksdb,lmdb --restart=false --duration=2s --warmup=0s");
  compare.argv.emplace_back(
      "--custom=few=put --key-space-size=10 --clients=4 --compact-interval=400ms --compact-index-delta=1");
  const Ended ended = run(compare, kLimit);
  ASSERT_EQ(ended.code, 0) << ended.out << ended.err;
  const std::string csv = read_text(out_ + "/results.csv");
  for (const char* row : {R"("rocksdb",1,merge_cpu_s.compaction_1,)", R"("rocksdb",1,p99_ms.compaction_1,)",
                          R"("lmdb",1,disk_mib.compaction_1,)"})
    EXPECT_CONTAINS(csv, row);
  EXPECT_EQ(csv.find(R"("lmdb",1,merge_cpu)"), csv.npos);
  EXPECT_EQ(csv.find("compaction_0"), csv.npos);
}

TEST_F(Compare, CountsTheEventsOfALateWatcherDuringTheLoad) {
  Command compare = command("--engines=rocksdb --restart=false --scale=1 --warmup=0");
  compare.argv.emplace_back(
      "--custom=busy=watch-busy --val-size=100 --late=20 --total=3000 --rate=1000 --clients=4");
  const Ended ended = run(compare, kLimit);
  ASSERT_EQ(ended.code, 0) << ended.out << ended.err;
  EXPECT_GT(figure("events_during_load_percent"), 0);
  EXPECT_LE(figure("events_during_load_percent"), 100);
}

TEST_F(Compare, ListsByRangeStream) {
  Command compare = command("--engines=rocksdb --restart=false --scale=1 --warmup=0");
  compare.argv.emplace_back("--custom=stream=list --keys=3000 --limit=2500 --stream --total=4 --no-cache");
  const Ended ended = run(compare, kLimit);
  EXPECT_EQ(ended.code, 0) << ended.out << ended.err;
}

TEST_F(Compare, PacesLargePodsAtAShareOfTheFirstServersRate) {
  Command compare = command("--engines=leveldb --members=3 --restart=false --relative-rate=0.5 --scale=1");
  compare.argv.emplace_back(
      "--custom=pods=kubernetes --pods=200 --nodes=1 --pod-size=16000 --total=200 --tls");
  const Ended ended = run(compare, kLimit);
  ASSERT_EQ(ended.code, 0) << ended.out << ended.err;
  EXPECT_CONTAINS(ended.err, "finding the rate of leveldb in pods");
  EXPECT_NEAR(figure("live_mib") * (1 << 20) / 200, 16000, 1000);
  EXPECT_CONTAINS(run(command("--workloads=put-rate --relative-rate=0.5"), kLimit).err, "has its own");
}

TEST_F(Compare, AServerThatCannotStartStopsItBeforeAnythingIsWritten) {
  const std::pair<std::string, const char*> cases[] = {
      {"--engines=leveldb --quorate-flag=--bogus", "--bogus: there is no such flag"},
      {"--etcd-flag=--bogus --etcd=" + etcd_binary(), "not defined: -bogus"},
      {"--engines=leveldb,none", "none does not start"},
      {"--engines=rocksdb:no_such_option=1", "unknown option 'no_such_option'"},
      {"--engines=leveldb --transports=none", "transport-none"}};
  for (const auto& [words, message] : cases) {
    const Ended ended = run(command(words), kLimit);
    EXPECT_EQ(ended.code, 1) << words;
    EXPECT_CONTAINS(ended.err, message);
    for (const char* noise : {"\"level\"", "sage:", "plugins.toml:", "round 1"})
      EXPECT_EQ(ended.err.find(noise), std::string::npos) << ended.err;
    EXPECT_FALSE(fs::exists(out_));
    EXPECT_TRUE(fs::is_empty(work_));
  }
}

TEST_F(Compare, AFailingRunIsReportedAndTheOthersGoOn) {
  Command compare = command("--engines=leveldb --restart=false --server-flag=--max-request-bytes=10000");
  compare.argv.emplace_back("--custom=large=put --total=1000 --val-size=20000");
  compare.argv.emplace_back("--custom=small=put --total=1000");
  const Ended ended = run(compare, kLimit);
  EXPECT_EQ(ended.code, 1);
  const json workloads = manifest()["workloads"];
  EXPECT_CONTAINS(workloads[0]["runs"][0]["error"].dump(), "too large");
  EXPECT_EQ(workloads[1]["runs"][0]["error"], "");
  EXPECT_CONTAINS(ended.out, "too little to judge disk use");
  EXPECT_CONTAINS(read_text(out_ + "/results.csv"), "\"large\",\"leveldb\",1,failed,1,");
  EXPECT_TRUE(fs::is_empty(work_));
}

TEST_F(Compare, NamesTheErrorOfAPutBesideTheCompaction) {
  write_text(dir_ / "limits.toml", "[[quota]]\nprefix = '/quorate-bench/compaction/'\nkeys = 1\n");
  Command compare =
      command("--engines=leveldb --restart=false --server-flag=--limits-file=" + dir_ / "limits.toml");
  compare.argv.emplace_back("--custom=small=put --total=100");
  EXPECT_EQ(run(compare, kLimit).code, 0);
  const std::string warnings = manifest()["workloads"][0]["runs"][0]["warnings"].dump();
  EXPECT_CONTAINS(warnings, "a put beside the compaction failed");
  EXPECT_CONTAINS(warnings, "quota");
}

TEST_F(Compare, CleansUpAfterCtrlC) {
  Process process(command("--engines=leveldb --workloads=put-rate --duration=10m"), dir_ / "log");
  ASSERT_TRUE(wait_until(kLimit, [&] { return fs::exists(out_) && servers() > 0; })) << process.err();
  process.signal(SIGINT);
  EXPECT_EQ(process.wait(kLimit), 128 + SIGINT);
  EXPECT_EQ(servers(), 0u);
  EXPECT_TRUE(fs::is_empty(work_));
  EXPECT_CONTAINS(manifest()["warnings"].dump(), "interrupted");
}

TEST_F(Compare, RefusesToTouchOtherData) {
  fs::create_directory(out_);
  write_text(out_ + "/report.html", "mine");
  Command custom = command("");
  custom.argv.push_back(format("--custom=x=put --endpoints=127.0.0.1:%d", free_port()));
  const std::pair<Command, const char*> cases[] = {
      {command(""), "is not empty"},
      {command("--server-flag=--data-dir=" + out_), "manages --data-dir itself"},
      {command("--quorate-flag=-wal-dir=" + out_), "manages --wal-dir itself"},
      {command("--workloads=nothing"), "unknown workload 'nothing'"},
      {custom, "put has no flag --endpoints"}};
  for (const auto& [compare, message] : cases) {
    const Ended ended = run(compare, kLimit);
    EXPECT_EQ(ended.code, 2);
    EXPECT_CONTAINS(ended.err, message);
  }
  EXPECT_EQ(read_text(out_ + "/report.html"), "mine");
  EXPECT_TRUE(fs::is_empty(work_));
}

TEST_F(Compare, WarnsOfATmpfs) {
  struct statfs volume {};
  if (statfs("/dev/shm", &volume) != 0 || volume.f_type != TMPFS_MAGIC)
    GTEST_SKIP() << "no tmpfs at /dev/shm";
  const bench::ScratchDirectory memory("/dev/shm");
  // The engine does not exist, so that no data is written to a file system that may be small.
  const Ended ended = run(command("--engines=none --workloads=put --work-dir=" + memory.path()), kLimit);
  EXPECT_CONTAINS(ended.err, "warning: the work directory is on a tmpfs");
  EXPECT_TRUE(fs::is_empty(memory.path()));
}

}  // namespace
}  // namespace quorate::test::bench_program
