// The directory of a local cluster: its plan, its certificate, and each member's data and log. Errors are
// thrown as Failure.
#pragma once

#include <filesystem>
#include <optional>
#include <string>
#include <vector>

#include "libs/io/base/open_file.h"
#include "tools/ctl/local_cluster/plan.h"

namespace quorate::ctl::local_cluster {

class Directory {
 public:
  // Creates the directory if it is missing, and locks it for the life of the object.
  explicit Directory(const std::filesystem::path& path);

  const std::filesystem::path& path() const { return path_; }
  std::string certificate() const { return path_ / "cert.pem"; }
  std::string log(size_t member) const { return path_ / (Plan::name(member) + ".log"); }

  // The plan of the cluster whose data is here. Nothing if there is no data yet. Throws if the directory
  // holds something else.
  std::optional<Plan> load() const;
  // Writes what a new cluster needs.
  void create(const Plan& plan) const;
  // The flags of `quorate` for one member.
  std::vector<std::string> flags(const Plan& plan, size_t member) const;

 private:
  std::filesystem::path plan_file() const { return path_ / "cluster.txt"; }
  std::string key() const { return path_ / "key.pem"; }
  std::optional<Plan> read_plan() const;

  std::filesystem::path path_;  // absolute
  host::OpenFile lock_;
};

}  // namespace quorate::ctl::local_cluster
