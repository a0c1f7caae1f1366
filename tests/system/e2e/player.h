// Sends a generated sequence of requests to a server, and returns the responses in a form that can be
// compared with another server's, or with the recording of etcd 3.7.1.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "support/process_server/api_client.h"
#include "support/requests/generator.h"

namespace quorate::test {

class Player {
 public:
  // The etcd with which the responses are compared. For 3.4 the player skips or masks what differs in 3.7.1.
  enum class Reference { kEtcd371, kEtcd34 };

  // The server's store is empty, or as `frame` describes it.
  Player(const Server& server, uint64_t seed, const Frame& frame = {},
         Reference reference = Reference::kEtcd371);
  // Sends the next request, and returns its response as text; empty if the request is skipped. Some steps
  // also close the open watches, and return what those have received.
  std::string step();
  // Of the last step.
  const std::string& request() const { return request_; }
  const Frame& frame() const { return frame_; }

 private:
  struct OpenWatch {
    std::unique_ptr<WatchStream> stream;
    std::string request;
    int64_t start_revision = 0;
  };

  bool skips(const GeneratedRequest& request) const;
  std::string call(const GeneratedRequest& request);
  std::string open_watch(const GeneratedRequest& request);
  std::string read_watch(const OpenWatch& watch) const;
  std::string close_watches();

  const Frame frame_;
  const Reference reference_;
  const bool has_range_stream_;
  RequestGenerator generator_;
  const std::shared_ptr<grpc::Channel> channel_;
  const Normaliser normaliser_;
  std::string request_;
  std::vector<OpenWatch> watches_;
  int steps_ = 0;
};

constexpr uint64_t kRecordedSeed = 371;
constexpr int kRecordedSteps = 4000;
std::string recorded_history();
std::string checksum(const std::string& response_text);
// Plays the recorded history to its end; the first response that is not as recorded, or empty.
std::string play_recorded(Player& player);

}  // namespace quorate::test
