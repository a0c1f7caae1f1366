// The log and the engine of a member that is not running: the base of what tools do to its directory.
#pragma once

#include "mvcc/store.h"
#include "quorate/migrate.h"
#include "server/disk/member_check.h"
#include "wal/wal.h"

namespace quorate::server {

// Blocking; the caller's thread is the loop's. The arguments of the constructor are borrowed.
class StoppedMember {
 protected:
  StoppedMember(const MigrateEnvironment& environment, const NodeOptions& options)
      : env_(environment), runtime_(environment.runtime), options_(options) {}
  ~StoppedMember() {
    retire(std::move(store_));
    directory_.close();
  }

  // Takes the directory's lock. Only a salvage, which works on a copy, changes files.
  plugin::Status read_log(bool is_salvage = false);
  // The one that the log names, with all checks. Sets store_, recovered_ and wal_.
  plugin::Status open_engine();
  // Without regard to the log. Sets store_.
  plugin::Status open_store(const EngineChoice& engine, const std::string& directory,
                            mvcc::Recovered* recovered);
  void retire(std::unique_ptr<mvcc::Store> store);
  void wait_for(const bool& done) {
    while (!done) env_.turn();
  }

  const MigrateEnvironment& env_;
  const Runtime& runtime_;
  const NodeOptions& options_;
  DataDir directory_;
  wal::Recovered log_;
  std::unique_ptr<wal::Wal> wal_;
  EngineChoice engine_;
  std::unique_ptr<mvcc::Store> store_;
  mvcc::Recovered recovered_;

 private:
  wal::Wal::Opener open_log_;
};

}  // namespace quorate::server
