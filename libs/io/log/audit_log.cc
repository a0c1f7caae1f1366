#include "libs/io/log/audit_log.h"

#include <pthread.h>
#include <signal.h>
#include <unistd.h>

#include <cerrno>
#include <chrono>
#include <condition_variable>
#include <cstring>
#include <thread>

#include "base/time_text.h"
#include "libs/io/log/log_file.h"

namespace quorate::host {
namespace {

using plugin::LogLevel;
using plugin::Status;

constexpr mode_t kFileMode = 0600;  // the records show who used which keys

std::string line_of(std::string_view record) {
  const std::chrono::nanoseconds now = std::chrono::system_clock::now().time_since_epoch();
  std::string line = "{\"ts\":\"" + utc_time_of_ns(now.count(), 6) + "\"";
  if (record.size() > 2) line.append(",").append(record.substr(1, record.size() - 2));
  return line.append("}\n");
}

Status open_target(const AuditOptions& options, std::unique_ptr<LogTarget>* out) {
  if (options.is_stream())
    return LogTarget::duplicate(options.output == "stdout" ? STDOUT_FILENO : STDERR_FILENO, options.output,
                                out);
  return LogTarget::file(options.output, kFileMode, options.rotation ? &*options.rotation : nullptr, out);
}

// Whole lines that are written at once.
struct Chunk {
  static constexpr size_t kBytes = 4096;
  std::string lines;
  uint64_t records = 0;
};

}  // namespace

// Shared with the thread, which is left behind if the disk holds it at shutdown.
struct AuditLog::State {
  size_t max_queued_bytes = 0;
  std::atomic<bool> is_abandoned{false};

  std::mutex mutex;  // guards this block
  std::condition_variable wake, ended;
  std::vector<Chunk> queue;
  size_t queued_bytes = 0;  // includes what is being written
  uint64_t overflowed = 0;
  bool is_running = false, is_closing = false, must_reopen = false;
  plugin::Ref<plugin::Log> log;  // null after close()

  // The thread's own.
  AuditOptions options;
  std::unique_ptr<LogTarget> file;
  uint64_t unreported = 0;  // dropped records that no line has counted yet
  bool is_failing = false;

  void run() {
    sigset_t all;
    sigfillset(&all);
    pthread_sigmask(SIG_SETMASK, &all, nullptr);
    pthread_setname_np(pthread_self(), "audit");
    std::unique_lock lock(mutex);
    for (bool is_last = false; !is_last;) {
      const auto has_work = [this] { return is_closing || must_reopen || !queue.empty() || overflowed != 0; };
      if (unreported == 0)
        wake.wait(lock, has_work);
      else
        wake.wait_for(lock, std::chrono::seconds(1), has_work);
      is_last = is_closing;
      const bool reopens = std::exchange(must_reopen, false);
      const std::vector<Chunk> chunks = std::exchange(queue, {});
      const uint64_t dropped = std::exchange(overflowed, 0);
      lock.unlock();
      if (reopens) reopen_file();
      for (const Chunk& chunk : chunks)
        if (!append(chunk.lines)) unreported += chunk.records;
      unreported += dropped;
      if (unreported != 0 && append(line_of("{\"dropped\":" + std::to_string(unreported) + "}")))
        unreported = 0;
      lock.lock();
      for (const Chunk& chunk : chunks) queued_bytes -= chunk.lines.size();
    }
    file.reset();
    is_running = false;
    ended.notify_all();
  }

  bool append(const std::string& lines) {
    // A write that failed may have left half a line.
    const bool ok = (!is_failing || file->write("\n", is_abandoned)) && file->write(lines, is_abandoned);
    if (!ok && !is_failing) log_error("cannot write the audit log; dropping records", std::strerror(errno));
    is_failing = !ok;
    return ok;
  }

  void reopen_file() {
    std::unique_ptr<LogTarget> opened;
    const Status status = open_target(options, &opened);
    if (status.ok())
      file = std::move(opened);
    else
      log_error("cannot reopen the audit log; keeping the old file", status.text());
  }

  void log_error(std::string_view message, const std::string& error) {
    const std::string fields = json_fields({{"path", options.output}, {"error", error}});
    const std::lock_guard lock(mutex);
    if (log) log->write(LogLevel::kError, {message.data(), message.size()}, {fields.data(), fields.size()});
  }
};

AuditLog::AuditLog(size_t max_queued_bytes) : state_(std::make_shared<State>()) {
  state_->max_queued_bytes = max_queued_bytes;
}

Status AuditLog::open(const AuditOptions& options, plugin::Ref<plugin::Log> log) {
  if (Status s = open_target(options, &state_->file); !s.ok()) return s;
  const std::lock_guard lock(state_->mutex);
  state_->options = options;
  state_->log = std::move(log);
  std::thread([state = state_] { state->run(); }).detach();
  state_->is_running = true;
  return {};
}

void AuditLog::close() {
  std::unique_lock lock(state_->mutex);
  state_->is_closing = true;
  state_->wake.notify_one();
  state_->ended.wait_for(lock, std::chrono::seconds(2), [this] { return !state_->is_running; });
  state_->is_abandoned = true;
  state_->log.reset();
}

void AuditLog::write(std::string_view record) {
  const std::string line = line_of(record);
  const std::lock_guard lock(state_->mutex);
  std::vector<Chunk>& queue = state_->queue;
  if (queue.empty()) state_->wake.notify_one();
  if (state_->queued_bytes >= state_->max_queued_bytes) {
    ++state_->overflowed;
    return;
  }
  if (queue.empty() || queue.back().lines.size() + line.size() > Chunk::kBytes) queue.emplace_back();
  queue.back().lines += line;
  ++queue.back().records;
  state_->queued_bytes += line.size();
}

void AuditLog::reopen() {
  const std::lock_guard lock(state_->mutex);
  state_->must_reopen = true;
  state_->wake.notify_one();
}

}  // namespace quorate::host
