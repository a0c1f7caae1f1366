// Makes LeaderResponses of the answers of a Range or a Watch while their bytes pass: one for each record,
// with the header of its answer. So a large value reaches its client as those calls send it, bit by bit while
// it is read, and is never copied.
//
// [loop]
#pragma once

#include <string>
#include <vector>

#include "server/rpc/call.h"

namespace quorate::server {

class LeaderTeller {
 public:
  enum class Source {
    kRange,
    kWatchOfLeader,  // is over when the key is deleted
    kWatchOfAll,     // is over with its first event, which is not told
  };
  // `call` outlives it.
  LeaderTeller(Call& call, Source source) : call_(call), source_(source) {}

  // The next bytes of this server's own messages, cut anywhere.
  void pass(const plugin::Buffer& bytes);
  bool has_told() const { return has_told_; }
  // Of a watch, also of one that was cancelled: what else comes is passed over.
  bool is_over() const { return is_over_; }

 private:
  void begin_field(uint64_t tag, uint64_t value);
  void tell(plugin::Buffer piece);

  Call& call_;
  const Source source_;
  std::string head_;    // of the next field, as far as it has come
  uint64_t field_ = 0;  // whose bytes come,
  uint64_t left_ = 0;   // and how many of them
  std::string header_;
  std::vector<plugin::Buffer> pieces_;  // that the transport has not been given
  uint64_t unbegun_ = 0;                // bytes of their message, until it has been told of that
  bool has_told_ = false, is_over_ = false;
};

}  // namespace quorate::server
