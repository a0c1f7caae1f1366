#include "libs/io/net/resolver.h"

#include <map>
#include <mutex>
#include <system_error>
#include <thread>
#include <utility>

#include "libs/io/address/slow_results.h"
#include "libs/io/loop/lanes.h"

namespace quorate::host {

using plugin::Code;
using plugin::Status;

// Where threads leave their answers for as long as there is a loop that wants them.
struct Resolver::Mailbox {
  std::mutex mutex;
  Executor* executor;  // null: the resolver is gone

  void post(Task task) {
    std::lock_guard lock(mutex);
    if (executor != nullptr) executor->post(std::move(task));
  }
};

// [loop] Who waits for which address.
struct Resolver::Waiting {
  std::map<std::string, std::vector<Done>> by_address;
  SlowResults<std::string, std::pair<Status, std::vector<SocketAddress>>> slow;

  void answer(const std::string& address, const Status& status, const std::vector<SocketAddress>& found) {
    auto at = by_address.find(address);
    if (at == by_address.end()) return;
    std::vector<Done> all = std::move(at->second);
    by_address.erase(at);
    for (Done& done : all) done(status, found);
  }
};

Resolver::Resolver(Executor* executor, Lookup lookup)
    : lookup_(lookup), mailbox_(std::make_shared<Mailbox>()), waiting_(std::make_shared<Waiting>()) {
  mailbox_->executor = executor;
}

Resolver::~Resolver() {
  std::lock_guard lock(mailbox_->mutex);
  mailbox_->executor = nullptr;
}

void Resolver::resolve(const std::string& address, Done done) {
  auto& all = waiting_->by_address;
  const bool is_new = !all.contains(address);
  if (is_new && all.size() >= kMost) {
    return mailbox_->post([done = std::move(done), address]() mutable {
      done(Status(Code::kBusy, address + ": too many name look-ups are in progress"), {});
    });
  }
  std::vector<Done>& waiters = all[address];
  if (const auto* kept = waiting_->slow.find(address)) {
    mailbox_->post([waiting = std::weak_ptr(waiting_), done = std::move(done), result = *kept]() mutable {
      if (!waiting.expired()) done(result.first, result.second);
    });
  } else {
    waiters.push_back(std::move(done));
  }
  if (is_new) start(address);
}

void Resolver::start(const std::string& address) {
  // The answer may come when the resolver is gone, and what waited with it.
  auto answer = [mailbox = mailbox_, waiting = std::weak_ptr(waiting_), address,
                 began = std::chrono::steady_clock::now()](const Status& status,
                                                           std::vector<SocketAddress> found) {
    mailbox->post([waiting, address, status, found = std::move(found), began] {
      const auto w = waiting.lock();
      if (!w) return;
      if (status.ok() || status.code() == Code::kNotFound) w->slow.record(address, {status, found}, began);
      w->answer(address, status, found);
    });
  };
  try {
    std::thread([lookup = lookup_, address, answer] {
      become_helper_thread("names");
      std::vector<SocketAddress> found;
      const Status status = lookup(address, false, &found);
      answer(status, std::move(found));
    }).detach();
  } catch (const std::system_error& error) {
    answer(Status(Code::kBusy, address + ": cannot start a thread for the name look-up: " + error.what()),
           {});
  }
}

}  // namespace quorate::host
