#include "libs/io/net/io/io_thread.h"

#include <system_error>

#include "libs/io/loop/lanes.h"
#include "libs/io/net/io/thread_link.h"
#include "quorate/plugin/transport_threads.h"

namespace quorate::host {
namespace {

NetOptions options_of_thread(NetOptions options) {
  // A smaller share would not hold one large request beside another client's small ones.
  const uint64_t min_uploads = std::min(options.upload_budget, plugin::Intake::kAll / 2);
  options.upload_budget = std::max(options.upload_budget / options.io_threads, min_uploads);
  options.io_threads = 0;
  options.offload = nullptr;
  return options;
}

}  // namespace

IoThread::IoThread(Hub* main)
    : main_(*main),
      executor_({.log = main->options.log, .uses_asio = false}),
      hub_(std::make_shared<Hub>(&executor_, nullptr, options_of_thread(main->options))),
      bridge_(std::make_shared<Bridge>(main->executor, &executor_, &main->client_buffers)) {
  hub_->is_main = false;
  hub_->log = main->log;
  hub_->total_upload_budget = main->options.upload_budget;
  hub_->start();
  reporter_.bridge = bridge_.get();
  executor_.add_turn_end(&reporter_);
}

IoThread::~IoThread() {
  main_.executor->cancel(timer_);
  hub_->stop();
}

plugin::Transport* IoThread::instance_of(plugin::Transport* root) {
  plugin::Ref<plugin::Transport>& instance = instances_[root];
  auto* threaded = static_cast<plugin::ThreadedTransport*>(root->query(plugin::ThreadedTransport::kId));
  if (instance || threaded == nullptr) return instance.get();
  if (const plugin::Status status = threaded->create_instance(instance.out()); !status.ok()) {
    instance.reset();
    main_.log.write(CauseLog::Cause::kIoThread, main_.now_ns(),
                    "a transport failed to start on an I/O thread; it stays on the event loop", {},
                    status.text());
  }
  return instance.get();
}

// ---- On its own thread

void IoThread::start() {
  if (is_running()) return;
  executor_.again();
  try {
    thread_ = std::jthread([this](const std::stop_token& stop) { run(stop); });
  } catch (const std::system_error& error) {
    return main_.log.write(CauseLog::Cause::kIoThread, main_.now_ns(),
                           "cannot start an I/O thread; raise the limit on threads (TasksMax=, ulimit -u)",
                           {}, error.what());
  }
  main_.executor->cancel(std::exchange(timer_, 0));
}

void IoThread::run(const std::stop_token& stop) {
  constexpr uint64_t kMaxBacklog = 2u << 20;
  constexpr uint32_t kManyCalls = 16;
  constexpr std::chrono::microseconds kBatchInterval(100);
  become_helper_thread("io");
  while (!stop.stop_requested()) {
    // Its timers wait too, so that no client is taken for silent because the main loop is slow.
    if (bridge_->to_loop().backlog() > kMaxBacklog) {
      std::this_thread::sleep_for(std::chrono::microseconds(200));
      continue;
    }
    const auto began = std::chrono::steady_clock::now();
    executor_.turn(true);
    // With this many calls, each waits in a queue anyway. Larger batches then save wake-ups.
    if (bridge_->concurrency() >= kManyCalls) std::this_thread::sleep_until(began + kBatchInterval);
  }
}

void IoThread::stop() {
  if (!is_running()) return;
  thread_.request_stop();
  executor_.post([] {});
  thread_.join();
  bridge_->drain();
  for (SocketConnection* io_half : hub_->all) io_half->link_to_loop()->watch_on_loop();
  executor_.again();
}

void IoThread::close_all() {
  stop();
  bridge_->drain();
  hub_->close_all();
  bridge_->drain();
}

// ---- On the main loop

void IoThread::on_ready(SocketConnection* io_half, uint32_t events) {
  executor_.nested_event(main_.now_ns(), io_half, events);
  bridge_->to_loop().run_in_place();
}

void IoThread::on_main_iteration_end() {
  bridge_->publish_totals();
  if (!is_running() && executor_.needs_nested_turn()) wake_at(executor_.nested_turn(main_.now_ns()));
}

void IoThread::wake_at(uint64_t at_ns) {
  if (at_ns == 0 || (timer_ != 0 && timer_ns_ <= at_ns)) return;
  main_.executor->cancel(timer_);
  timer_ns_ = at_ns;
  timer_ = main_.executor->at(at_ns, [this] {
    timer_ = 0;
    executor_.again();
  });
  if (at_ns <= main_.now_ns()) main_.executor->again();
}

}  // namespace quorate::host
