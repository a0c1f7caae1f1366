// The fixture for `quoratectl backup` with real processes.
//
//   QUORATE_MINIO           a minio program: back up to S3 instead of a directory
//   QUORATE_BACKUP_OF_ETCD  the source is the etcd of QUORATE_ETCD_NEW
#pragma once

#include <gtest/gtest.h>
#include <signal.h>

#include <filesystem>
#include <nlohmann/json.hpp>
#include <random>
#include <thread>

#include "backup/database.h"
#include "libs/io/base/machine.h"
#include "quorate/plugin/bytes.h"
#include "support/cluster/cluster.h"
#include "tools/ctl/archive/expiry.h"
#include "tools/ctl/archive/times.h"
#include "tools/ctl/context.h"

namespace quorate::test::continuous {

namespace archive = ctl::archive;
namespace fs = std::filesystem;
using client::KeyRange;
using std::to_string;
using Words = std::vector<std::string>;
// Every field of every key.
using Keys = std::map<std::string, std::tuple<std::string, int64_t, int64_t, int64_t, int64_t>>;

inline const std::string kCtl = QUORATE_BINARY_DIR "/bin/quoratectl";
inline const std::string kBench = QUORATE_BINARY_DIR "/bin/quorate-bench";
inline const std::string kSecret = "0123456789abcdef0123456789abcdef";
constexpr Millis kWait(60'000);
inline const bool kIsSoak = getenv("QUORATE_SOAK") != nullptr;

inline bool has(const std::string& text, const std::string& part) { return text.find(part) != text.npos; }

inline const ServerKind& source_kind() { return getenv("QUORATE_BACKUP_OF_ETCD") ? etcd_371() : quorate(); }

inline client::Client connect(const Words& endpoints) {
  return client::Client(
      *client::Connection::open({.endpoints = endpoints, .request_timeout = Millis(30'000)}));
}

inline Keys keys_of(const client::Response& response) {
  Keys keys;
  for (const client::KeyValue& kv : response.kvs)
    keys[kv.key] = {kv.value, kv.create_revision, kv.mod_revision, kv.version, kv.lease};
  return keys;
}

// Also requires that every attached lease exists.
inline Keys keys_in_file(const std::string& path) {
  backup::Database database;
  backup::StateRecords records;
  Keys keys;
  const auto take = [&](std::string_view key, std::string_view value) {
    mvcc::KeyValueView kv;
    EXPECT_TRUE(mvcc::decode(as_bytes(value), &kv));
    keys[std::string(kv.key)] = {std::string(kv.value), kv.create, kv.mod, kv.version, kv.lease};
    if (key.size() == mvcc::kTombstoneKeySize) keys.erase(std::string(kv.key));
    return plugin::Status();
  };
  EXPECT_TRUE(database.open(host::machine().files, path).ok() && database.bolt().for_each("key", take).ok() &&
              backup::read_state_records(database.bolt(), &records).ok());
  for (const auto& [key, fields] : keys)
    EXPECT_TRUE(std::get<4>(fields) == 0 || records.contains(backup::lease_record_name(std::get<4>(fields))))
        << key;
  return keys;
}

inline Ended ctl_at(const std::string& endpoint, const std::string& line) {
  return run({quorate::split(kCtl + " --endpoints=" + endpoint + " " + line, ' ')}, kWait);
}

class Continuous : public testing::Test {
 protected:
  void SetUp() override {
    write_text(folder_ / "key", kSecret + "\r\n");
    archive_.key = archive::key_from_secret(kSecret);
    if (minio_.empty()) {
      archive_.store = archive::open_directory(place_, true);
      return;
    }
    place_ = "s3://bucket/a b/c+d";
    fs::create_directories(folder_ / "minio/bucket");
    write_text(folder_ / "credentials",
               "[default]\r\naws_access_key_id = tester\r\naws_secret_access_key=pass/word+1\r\n");
    archive_.store =
        archive::open_s3({"bucket", "a b/c+d", "http://" + minio_address_, "", "", folder_ / "credentials"});
    set_store_up(true);
  }
  void TearDown() override {
    if (HasFailure()) std::cerr << read_text(folder_ / "agent.err");
  }

  void set_store_up(bool is_up) {
    if (minio_.empty())
      return is_up ? fs::rename(place_ + ".away", place_) : fs::rename(place_, place_ + ".away");
    minio_process_.reset();
    if (!is_up) return;
    minio_process_.emplace(Command{{minio_, "server", "--address", minio_address_, folder_ / "minio"},
                                   {"MINIO_ROOT_USER=tester", "MINIO_ROOT_PASSWORD=pass/word+1",
                                    "MINIO_BROWSER=off", "MINIO_UPDATE=off", "HOME=" + folder_.path()}},
                           folder_ / "minio");
    ASSERT_TRUE(wait_until(kWait, [&] { return answers(); }));
  }
  bool answers() const {
    try {
      return archive_.store->list(), true;
    } catch (const ctl::Failure&) {
      return false;
    }
  }

  void start_source(size_t members = 1) {
    source_.emplace(source_kind(), std::vector<ServerSetup>(members));
    ASSERT_TRUE(source_->start()) << source_->log();
    client_ = connect(endpoints_ = source_->endpoints());
  }
  int64_t put(const std::string& key, const std::string& value = "v") const {
    return client_->put(key, value)->revision;
  }
  Keys current_keys() const { return keys_of(*client_->get(KeyRange::prefix(""))); }

  Command command(const Words& words) const {
    Command command{{kCtl, "backup", words[0], (words[0] == "run" ? "--to=" : "--from=") + place_,
                     "--key-file=" + folder_ / "key", "--spool-dir=" + folder_.path()}};
    command.env = env_;
    if (words[0] == "run")
      command.argv.insert(command.argv.end(),
                          {"--endpoints=" + quorate::join(endpoints_, ","), "--interval=100ms"});
    if (!minio_.empty())
      command.argv.insert(command.argv.end(), {"--s3-endpoint=http://" + minio_address_,
                                               "--s3-credentials-file=" + folder_ / "credentials"});
    command.argv.insert(command.argv.end(), words.begin() + 1, words.end());
    return command;
  }
  Ended backup(const Words& words) const { return run(command(words), kWait); }
  std::unique_ptr<Process> agent(Words flags = {}) const {
    flags.insert(flags.begin(), "run");
    return std::make_unique<Process>(command(flags), folder_ / "agent");
  }
  Ended restore(Words flags = {}) const {
    fs::remove(output_);
    flags.insert(flags.begin(), {"restore", "--output=" + output_});
    return backup(flags);
  }
  Keys restored(const Words& flags = {}) const {
    const Ended ended = restore(flags);
    EXPECT_EQ(ended.code, 0) << ended.err;
    return keys_in_file(output_);
  }

  // Waits until the last change file of a timeline records that it has a snapshot and this revision.
  bool is_stored(int64_t revision, uint64_t timeline = 1) const {
    return wait_until(kWait, [&] {
      const std::vector<archive::Timeline> all = archive_.timelines();
      if (all.empty() || all.back().number != timeline) return false;
      const auto last = archive_.try_read(all.back().last_name());
      return last && !last->snapshot.empty() && last->end.revision >= revision;
    });
  }
  std::string page(const std::string& path) const {
    return run({{find_program("curl"), "-s", "--noproxy", "*", metrics_ + path}}).out;
  }
  // -1: the agent does not respond.
  double metric(const std::string& name) const {
    const std::string text = page("/metrics"), line = "\nquorate_backup_" + name + " ";
    return has(text, line) ? std::stod(text.substr(text.find(line) + line.size())) : -1;
  }
  // Waits until this moment can be restored, and returns it. The agent needs --metrics-addr.
  std::string wait_until_current() const {
    const int64_t now = archive::now_ns();
    EXPECT_TRUE(wait_until(kWait, [&] {
      const auto passed = static_cast<double>(archive::now_ns() - now) / archive::kSecond;
      const double age = metric("age_seconds");
      return age >= 0 && age < passed - 0.002;
    }));
    return archive::format_time(now);
  }
  std::string get_object(const std::string& name) const {
    std::string bytes;
    EXPECT_TRUE(archive_.store->read(name, [&](std::string_view part) { bytes += part; })) << name;
    return bytes;
  }
  void set_object(const std::string& name, const std::optional<std::string>& bytes) const {
    archive_.store->remove(name);
    if (!bytes) return;
    const std::unique_ptr<archive::Upload> upload = archive_.store->create(name);
    upload->append(*bytes);
    EXPECT_TRUE(upload->commit());
  }

  TempDir folder_;
  const std::string output_ = folder_ / "restored.db";
  const std::string minio_ = env_or("QUORATE_MINIO", ""),
                    minio_address_ = "127.0.0.1:" + to_string(free_port());
  std::string place_ = folder_ / "backup";
  std::optional<Process> minio_process_;
  archive::Archive archive_;
  std::optional<Cluster> source_;
  Words endpoints_, env_;
  const std::string metrics_ = "127.0.0.1:" + to_string(free_port());
  std::optional<client::Client> client_;
};

}  // namespace quorate::test::continuous
