// Postpones LevelDB's background work, so that a directory can be repaired before its first compaction.
#pragma once

#include <leveldb/env.h>

#include <atomic>
#include <memory>
#include <mutex>
#include <utility>

namespace quorate::level {

// [thread-safe] Starts paused. LevelDB schedules one job at a time, and waits for it when it closes.
class PausedEnv final : public leveldb::EnvWrapper {
 public:
  explicit PausedEnv(std::unique_ptr<leveldb::Env> base) : EnvWrapper(base.get()), base_(std::move(base)) {}

  void resume() {
    const std::lock_guard lock(mutex_);
    if (std::exchange(is_paused_, false) && job_ != nullptr) base_->Schedule(job_, argument_);
  }
  // Makes the next flush the first job. LevelDB creates a log and retires the memtable under one lock, and a
  // job prefers a retired memtable to a compaction.
  void resume_with_flush() { resumes_with_flush_ = true; }

  void Schedule(void (*job)(void*), void* argument) override {
    const std::lock_guard lock(mutex_);
    if (!is_paused_) return base_->Schedule(job, argument);
    job_ = job;
    argument_ = argument;
  }
  leveldb::Status NewWritableFile(const std::string& path, leveldb::WritableFile** result) override {
    if (resumes_with_flush_) resume();
    return base_->NewWritableFile(path, result);
  }

 private:
  const std::unique_ptr<leveldb::Env> base_;
  std::atomic<bool> resumes_with_flush_{false};
  std::mutex mutex_;
  bool is_paused_ = true;
  void (*job_)(void*) = nullptr;
  void* argument_ = nullptr;
};

}  // namespace quorate::level
