// Settings of Compose files that were written for etcd's or Bitnami's image.
#include <gtest/gtest.h>

#include <filesystem>

#include "libs/settings/config.h"
#include "support/process.h"

namespace quorate::test::compose {
namespace {

using host::Environment;

// A container's files, with /work as the working directory.
class ComposeFile : public testing::Test {
 protected:
  ComposeFile() {
    root_.write(".dockerenv", "");
    std::filesystem::create_directories(root_ / "bitnami/etcd");
    mount("/");
  }
  void mount(const std::string& point) {
    mounts_ += "30 20 8:1 /volume " + point + " rw - ext4 /dev/sda1 rw\n";
    root_.write("proc/self/mountinfo", mounts_);
  }
  // Returns the error, or else all notices.
  std::string read(const Environment& environment) {
    config_ = {};
    config_.container.emplace(environment, root_.path());
    host::Action action{};
    const host::FlagError error = host::read_config({}, environment, &config_, &action);
    std::string text;
    for (const host::Notice& notice : config_.notices) {
      text += notice.message + "\n";
      for (const auto& [name, value] : notice.fields) text += value + "\n";
    }
    return error.ok() ? text : "error: " + error.message;
  }
  static bool has(const std::string& text, const std::string& part) { return text.find(part) != text.npos; }

  static constexpr char kLost[] = "is lost when the container is removed";
  TempDir root_;
  std::string mounts_;
  host::Config config_;
  const std::string usual_ = std::filesystem::current_path() / "default.etcd";
};

TEST_F(ComposeFile, AVolumeOfBitnamiGetsTheData) {
  EXPECT_PRED2(has, read({}), kLost);
  EXPECT_EQ(config_.node.data_directory, usual_);
  mount("/bitnami/etcd");
  EXPECT_FALSE(has(read({}), kLost));
  EXPECT_EQ(config_.node.data_directory, "/bitnami/etcd/data");
}

TEST_F(ComposeFile, AnEmptyMountAboveBitnamisDirectoryGetsTheData) {
  std::filesystem::remove(root_ / "bitnami/etcd");
  mount("/bitnami");
  read({});
  EXPECT_EQ(config_.node.data_directory, "/bitnami/etcd/data");
}

TEST_F(ComposeFile, AVariableThatOnlyLooksLikeAProtectionIsNamed) {
  const auto demand = [&](const Environment& environment) {
    read(environment);
    return config_.asks_for_logins;
  };
  EXPECT_EQ(demand({{"ALLOW_NONE_AUTHENTICATION", "no"}}), "ALLOW_NONE_AUTHENTICATION=no");
  EXPECT_EQ(demand({{"QUORATE_ROOT_PASSWORD", "secret"}}), "QUORATE_ROOT_PASSWORD");
  EXPECT_EQ(demand({{"ALLOW_NONE_AUTHENTICATION", "yes"}}), "");
  EXPECT_EQ(demand({{"ALLOW_NONE_AUTHENTICATION", "no"}, {"ETCD_ROOT_PASSWORD", "secret"}}), "");
}

TEST_F(ComposeFile, AVolumeOfBitnamiDoesNotHideOtherData) {
  mount("/bitnami/etcd");
  EXPECT_PRED2(has, read({{"ETCD_DATA_DIR", "/data"}}), kLost);
  EXPECT_EQ(config_.node.data_directory, "/data");
  root_.write(usual_.substr(1) + "/member/lock", "");
  read({});
  EXPECT_EQ(config_.node.data_directory, usual_);
}

TEST_F(ComposeFile, ARestoreIntoTheContainersLayerDoesNotHideTheVolume) {
  mount("/bitnami/etcd");
  root_.write("bitnami/etcd/data/member/lock", "");
  EXPECT_FALSE(has(read({}), "error: "));
  root_.write(usual_.substr(1) + "/member/lock", "");
  EXPECT_PRED2(has, read({}), "error: both " + usual_);
  EXPECT_FALSE(has(read({{"ETCD_DATA_DIR", "/bitnami/etcd/data"}}), "error: "));
  mount(usual_);
  EXPECT_FALSE(has(read({}), "error: "));
}

TEST_F(ComposeFile, OnlyDataInTheContainersOwnLayerIsWarnedOf) {
  mount("/my\\040data");
  EXPECT_FALSE(has(read({{"ETCD_DATA_DIR", "/my data/etcd"}}), kLost));
  EXPECT_PRED2(has, read({{"ETCD_DATA_DIR", "/my data2"}}), kLost);
  EXPECT_PRED2(has, read({{"ETCD_DATA_DIR", "/my data"}, {"ETCD_WAL_DIR", "/wal"}}), kLost);
  std::filesystem::remove(root_ / ".dockerenv");
  EXPECT_FALSE(has(read({}), kLost));
}

TEST_F(ComposeFile, TheVariableForAPublishedPortIsNamed) {
  constexpr char kAdvice[] = "set ETCD_LISTEN_CLIENT_URLS=";
  EXPECT_PRED2(has, read({{"ALLOW_NONE_AUTHENTICATION", "yes"}}), kAdvice);
  EXPECT_FALSE(has(read({{"ETCD_LISTEN_CLIENT_URLS", "http://0.0.0.0:2379"},
                         {"ETCD_ADVERTISE_CLIENT_URLS", "http://etcd:2379"}}),
                   kAdvice));
}

TEST_F(ComposeFile, TheRootPasswordIsReadAsPeopleSaveIt) {
  EXPECT_FALSE(has(read({{"ETCD_ROOT_PASSWORD", "canary"}}), "canary"));
  EXPECT_EQ(config_.root_password, "canary");
  const std::string file = root_.write("secret", "\xef\xbb\xbfmy secret\r\n");
  read({{"ETCD_ROOT_PASSWORD", "other"}, {"ETCD_ROOT_PASSWORD_FILE", file}});
  EXPECT_EQ(config_.root_password, "my secret");
  read({{"ETCD_ROOT_PASSWORD", "canary"}, {"ETCD_CONFIG_FILE", root_.write("etcd.yaml", "name: n1\n")}});
  EXPECT_EQ(config_.root_password, "canary");
  EXPECT_FALSE(has(read({{"ETCD_ROOT_PASSWORD", ""}, {"ETCD_ROOT_PASSWORD_FILE", ""}}), "ROOT_PASSWORD"));
  EXPECT_EQ(config_.root_password, "");
}

TEST_F(ComposeFile, AnUnusableRootPasswordRefusesTheStart) {
  for (const std::string& file : {root_.write("empty", "\n"), root_ / "missing", root_.path()})
    EXPECT_PRED2(has, read({{"ETCD_ROOT_PASSWORD_FILE", file}}), "error: ETCD_ROOT_PASSWORD_FILE: " + file);
  EXPECT_EQ(read({{"ETCD_ROOT_PASSWORD", std::string(73, 'x')}}),
            "error: ETCD_ROOT_PASSWORD: the password must be UTF-8 text of at most 72 bytes");
}

}  // namespace
}  // namespace quorate::test::compose
