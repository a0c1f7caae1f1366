// A leader election. Of all candidates, one leads at a time.
//
//   election ENDPOINTS NAME   campaigns as NAME, and again after each loss
//   election ENDPOINTS        prints each new leader
#include <condition_variable>
#include <mutex>

#include "example.h"

// The leader's work belongs here. It must stop when `lost` is signalled.
static void lead(const std::stop_token& lost) {
  std::mutex mutex;
  std::unique_lock lock(mutex);
  std::condition_variable_any().wait(lock, lost, [] { return false; });
}

int main(int argc, char** argv) {
  if (argc != 2 && argc != 3) die("usage: election ENDPOINTS [NAME]");
  const qc::Client client = connect_to(argv[1]);

  if (argc == 2) {
    const auto report = [](const qc::KeyValue& leader) {
      print("leader: " + leader.value);
      return true;
    };
    die(qc::observe_leader(client, "scheduler", report).to_string());
  }

  for (;;) {
    const qc::Session session = must(qc::Session::open(client, kTtl, {.timeout = qc::kNoTimeout}));
    qc::Result<qc::Leadership> won = qc::Leadership::campaign(session, "scheduler", argv[2]);
    if (won.status().code == qc::Code::kAborted) continue;  // the session ended while waiting
    const qc::Leadership leadership = must(std::move(won));
    print("leading");
    lead(leadership.lost());
    print("lost");
  }
}
